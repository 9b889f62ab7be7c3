import { type Conversation, contentHash, readExamples } from '../../compute/data/examples/read-examples.ts'
import type { DataFile, ReadSettings } from '../../compute/data/files/data-file.ts'
import { describePlace, listSome, plural, withoutEscapes } from '../../compute/data/files/invalid-data.ts'
import { openRedactor } from '../../compute/data/personal/open-redactor.ts'
import { withPlaceholders } from '../../compute/data/personal/redactor.ts'
import { isPersonal } from '../../core/events/personal-details.ts'

/**
 * Limits for counting answers. More or longer answers are not labels, and may rightly differ for one prompt. `prompts`
 * bounds the memory, and `named` the length of a warning.
 */
const MOST = { answers: 200, characters: 100, prompts: 1_000_000, named: 5 }

/** A typing error is taken to be at least this many times rarer than the label that was meant. */
const RARER = 4

export interface AnswerCount {
  text: string
  count: number
}

export const countText = ({ text, count }: AnswerCount): string => `"${listSome([text])}" (${count})`

/**
 * Counts the last answers of examples, if these are a small set, and finds those that disagree.
 * @param kept the hashes of the examples that fit the context, unless all do
 */
export async function countAnswers(
  files: readonly DataFile[],
  settings: ReadSettings,
  signal?: AbortSignal,
  kept?: ReadonlySet<number>,
): Promise<{ answers?: AnswerCount[]; warnings: string[] }> {
  const redactor = await openRedactor(settings.redaction)
  // Counts and warnings end up in logs.
  const shown = (text: string): string =>
    withPlaceholders(
      text,
      redactor?.detector.in(text).filter(({ kind }) => settings.redaction?.replace || isPersonal(kind)) ?? [],
    )
  const counts = new Map<string, number>()
  const byPrompt = new Map<number, string>()
  const contested = new Set<number>()
  let first: string | undefined
  for await (const { text, ...asked } of lastAnswers(files, settings, kept)) {
    signal?.throwIfAborted()
    counts.set(text, (counts.get(text) ?? 0) + 1)
    if (counts.size > MOST.answers || text.length > MOST.characters) return { warnings: [] }
    const prompt = contentHash(asked)
    const earlier = byPrompt.get(prompt) ?? text
    if (byPrompt.size < MOST.prompts) byPrompt.set(prompt, earlier)
    if (folded(earlier) === folded(text)) continue
    contested.add(prompt)
    first ??= withoutEscapes(
      `${describePlace(asked.place)} has "${shown(text)}", an earlier record "${shown(earlier)}"`,
    )
  }
  const answers = Array.from(counts, ([text, count]) => ({ text, count })).sort((a, b) => b.count - a.count)
  const conflicts = first ? [`Found different answers to ${plural(contested.size, 'prompt')} (first: ${first})`] : []
  const areRepeated = answers.reduce((sum, { count }) => sum + count, 0) >= 2 * answers.length
  const labels = answers.filter(({ text }) => shown(text) === text)
  const listed = answers.map(({ text, count }) => ({ text: shown(text), count }))
  return {
    ...(areRepeated && answers.length > 0 && { answers: listed }),
    warnings: [...twinWarnings(labels), ...conflicts],
  }
}

/** The last answer of each example, with the conversation before it. Both are unredacted, since placeholders make different prompts equal. */
async function* lastAnswers(
  files: readonly DataFile[],
  settings: ReadSettings,
  kept: ReadonlySet<number> | undefined,
): AsyncGenerator<Conversation & { text: string }> {
  for (const file of files) {
    // The hashes are those of the redacted examples.
    await using redacted = kept && settings.redaction?.replace ? readExamples(file, settings) : undefined
    for await (const example of readExamples(file, { ...settings, redaction: undefined })) {
      if (kept && !kept.has(contentHash((await redacted?.next())?.value ?? example))) continue
      const last = example.turns.at(-1)
      if (last?.isTrained && !last.tool_calls && !example.isRejected)
        yield { ...example, turns: example.turns.slice(0, -1), text: last.content }
    }
  }
}

/** Warns of answers that are spelled almost alike. @param answers the counted answers, the commonest first */
function twinWarnings(answers: readonly AnswerCount[]): string[] {
  const twins = [...Map.groupBy(answers, each => answers.find(usual => isTwin(usual, each))).values()].filter(
    group => group.length > 1,
  )
  const named = twins.slice(0, MOST.named).map(group => group.slice(0, MOST.named).map(countText).join(', '))
  if (twins.length > named.length) named.push(`and ${twins.length - named.length} more`)
  return twins.length > 0
    ? [`These answers are spelled almost alike, but are trained as different ones: ${named.join('; ')}`]
    : []
}

/** Normalises an answer for comparison. Signs stay, since A+ is not A-, nor -1 the same as 1. */
const folded = (text: string): string =>
  text
    .normalize('NFKD')
    .trim()
    .toLowerCase()
    .replaceAll(/[\u0300-\u036f\p{Cf}]/gu, '')
    .replaceAll(/(?<=\p{L})[-_\s]+(?=\p{L})|(?<=.)[.!]$|(?<=\d)\.0+$/gu, '')

function isTwin(usual: AnswerCount, other: AnswerCount): boolean {
  const a = folded(usual.text)
  const b = folded(other.text)
  if (a === b) return true
  if (usual.count < RARER * other.count || !/^\p{L}{5,}$/u.test(a)) return false
  return !withOneLess(a).isDisjointFrom(withOneLess(b))
}

/** The word, and all that lack one of its letters. */
const withOneLess = (word: string): Set<string> =>
  new Set(Array.from({ length: word.length + 1 }, (_, i) => word.slice(0, i) + word.slice(i + 1)))
