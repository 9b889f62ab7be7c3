import { isPersonal } from '../../../core/events/personal-details.ts'
import { readDocuments } from '../documents/read-documents.ts'
import { exampleEncoder } from '../examples/encode-example.ts'
import { type Conversation, readExamples } from '../examples/read-examples.ts'
import type { TextFiles, TextInput } from '../text-input.ts'
import { type Tokenizer, tokenOffsets } from '../tokenizers/tokenizer.ts'
import type { Detail } from './redactor.ts'

/**
 * Limits on the distinct details that are counted and tried, the places in which each is tried, and all probes' tokens.
 */
const MOST = { counted: 200_000, tried: 200, places: 3, tokens: 20_000 }

/** How many characters of a document lead up to a detail in a probe. */
const LEAD = 300

/** A detail after the text that leads up to it. */
export interface Probe {
  tokens: number[]
  /** Index of the detail's first token. */
  first: number
}

interface Occurrence extends Detail {
  example?: Conversation
}

type ProbeInput = Omit<TextInput, 'cache'>

/**
 * Makes some probes for each of a site's commonest details, which a model learns first. They are made of the files as
 * written, also if training saw placeholders, and are kept only in memory.
 * @throws MurmurError `DATA_INVALID`; the signal's reason
 */
export async function detailProbes(
  found: TextFiles,
  input: ProbeInput,
  context: number,
  signal: AbortSignal,
): Promise<Probe[][]> {
  const { tokenizer, format } = input
  const settings = { ...input.settings, redaction: { ...input.settings.redaction, replace: false } }
  const all = (): AsyncIterable<Occurrence> => occurrences(found, settings, signal)
  const probes = new Map((await commonest(all())).map(value => [value, [] as Probe[]]))
  const { encode } = await exampleEncoder(found.files, input, Infinity)
  for await (const occurrence of all()) {
    const { text, start, end, example } = occurrence
    const own = probes.get(written(occurrence))
    if (!own || own.length === MOST.places) continue
    const sequences = example
      ? encode(example).sequences.map(({ tokens }) => tokens)
      : [[...format.begins, ...tokenizer.encode(text.slice(Math.max(0, start - LEAD), end).toWellFormed())]]
    const probe = sequences.map(tokens => probeOf(tokenizer, tokens, written(occurrence), context)).find(Boolean)
    if (probe && !own.some(other => other.tokens.join() === probe.tokens.join())) own.push(probe)
  }
  let left = MOST.tokens
  return [...probes.values()].filter(own => {
    if (left <= 0) return false
    for (const { tokens } of own) left -= tokens.length
    return own.length > 0
  })
}

const written = ({ text, start, end }: Detail): string => text.slice(start, end)

async function* occurrences(
  { files, content }: TextFiles,
  settings: ProbeInput['settings'],
  signal: AbortSignal,
): AsyncGenerator<Occurrence> {
  for (const file of files) {
    if (content === 'examples') {
      for await (const example of readExamples(file, settings)) {
        signal.throwIfAborted()
        if (!example.isRejected) yield* example.details!.map(detail => ({ ...detail, example }))
      }
      continue
    }
    const details: Detail[] = []
    for await (const { pieces = [] } of readDocuments(file, settings, { noteDetail: detail => details.push(detail) }))
      for await (const _ of pieces) {
        signal.throwIfAborted()
        yield* details.splice(0)
      }
  }
}

async function commonest(details: AsyncIterable<Detail>): Promise<string[]> {
  const counts = new Map<string, { count: number; rank: number }>()
  for await (const detail of details) {
    const known = counts.get(written(detail))
    if (known) known.count++
    // A slice would keep its whole text in memory.
    else if (counts.size < MOST.counted)
      counts.set(structuredClone(written(detail)), { count: 1, rank: Number(isPersonal(detail.kind)) })
  }
  return [...counts]
    .sort(([, a], [, b]) => b.rank - a.rank || b.count - a.count)
    .slice(0, MOST.tried)
    .map(([value]) => value)
}

/** Makes a probe at the value's first place in the tokens: to repeat it later, a model need only copy it. */
function probeOf(tokenizer: Tokenizer, tokens: number[], value: string, context: number): Probe | undefined {
  const { text, starts } = tokenOffsets(tokenizer, tokens)
  const at = text.indexOf(value)
  if (at < 0) return undefined
  const first = Math.max(1, starts.indexOf(starts.findLast(start => start <= at)!))
  // A long value, such as a key, is probed only by its beginning, of at most half the context.
  const end = Math.min(
    first + Math.floor(context / 2),
    starts.findIndex(start => start >= at + value.length),
  )
  const from = Math.max(0, end - context)
  return end > first ? { tokens: tokens.slice(from, end), first: first - from } : undefined
}
