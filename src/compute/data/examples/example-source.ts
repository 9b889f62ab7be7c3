import { MurmurError } from '../../../core/errors.ts'
import { runWithin } from '../../../core/time/run-within.ts'
import type { DataFile } from '../files/data-file.ts'
import { describePlace, invalidData } from '../files/invalid-data.ts'
import type { TextInput } from '../text-input.ts'
import type { TokenSink, TokenSource } from '../tokens/tokenise.ts'
import { type Encode, type Encoded, type ExampleEncoder, exampleEncoder } from './encode-example.ts'
import { joinSequences } from './example.ts'
import { PromptTally } from './prompt-tally.ts'
import { type Conversation, contentHash, readExamples } from './read-examples.ts'

/** More or longer answers than these are no labels. */
const MOST = { answers: 1000, characters: 100 }

/** Finds the classes of which no example fits the context. */
class AnswerTally {
  /** For each last answer: how many examples have it, whether any fits, and where the first is. */
  #answers: Map<string, { count: number; fits: boolean; first: string }> | undefined = new Map()

  add({ turns, place }: Conversation, fits: boolean): void {
    const answer = turns.at(-1)!.content
    if (answer.length > MOST.characters || this.#answers?.size === MOST.answers) this.#answers = undefined
    const seen = this.#answers?.get(answer) ?? { count: 0, fits, first: describePlace(place) }
    this.#answers?.set(answer, { ...seen, count: seen.count + 1, fits: seen.fits || fits })
  }

  /** The place of each lost class's first example. An answer that occurs once is no class. */
  get lost(): string[] {
    return [...(this.#answers?.values() ?? [])].filter(({ count, fits }) => !fits && count > 1).map(each => each.first)
  }
}

/** Limits on a group of examples that share one deadline, since setting one takes longer than rendering an example. */
const GROUP = { examples: 256, characters: 100_000, ms: 5000 }

/**
 * The version of rendering, which is part of the key of cached tokens. Raise it when a template would render the same
 * conversation differently, or the notes change.
 */
const RENDERING = 5

/** Returns the source that turns each record into one example for `ExampleSet`. */
export function exampleSource(files: readonly DataFile[], input: TextInput, context: number): TokenSource {
  const { tokenizer, format, settings } = input
  // Tokens that are cached need no encoder.
  let encoder: ExampleEncoder | undefined
  const prompts = new PromptTally(settings.system)
  const answers = new AnswerTally()
  return {
    files,
    redaction: settings.redaction,
    id: JSON.stringify([
      'examples',
      tokenizer.id,
      format,
      settings.fields,
      settings.system,
      context,
      RENDERING,
      settings.columns,
      ...(input.thinks ? ['thinks'] : []),
    ]),
    vocabulary: 2 * tokenizer.vocabulary,
    async write(file, sink) {
      encoder ??= await exampleEncoder(files, input, context)
      for await (const group of inGroups(readExamples(file, settings, sink.onRead))) {
        for (const example of group) prompts.add(example)
        for (const [i, encoded] of encodeGroup(group, encoder.encode).entries()) {
          if (encoded.needed || encoded.sequences.length > 0) answers.add(group[i]!, !encoded.needed)
          await writeExample(group[i]!, encoded, sink)
        }
      }
    },
    prompt: () => prompts.found(encoder ?? { variables: {} }),
    lostClasses: () => answers.lost,
  }
}

async function* inGroups(examples: AsyncIterable<Conversation>): AsyncGenerator<Conversation[]> {
  const group: Conversation[] = []
  let characters = 0
  for await (const example of examples) {
    characters += JSON.stringify([example.turns, example.tools, example.variables]).length
    if (group.push(example) < GROUP.examples && characters < GROUP.characters) continue
    characters = 0
    yield group.splice(0)
  }
  yield group
}

function encodeGroup(group: readonly Conversation[], encode: Encode): Encoded[] {
  const one: Encode = example => {
    try {
      return encode(example)
    } catch (cause) {
      throw invalidData(example.place, (cause as Error).message, cause)
    }
  }
  try {
    return runWithin(GROUP.ms, () => group.map(one))
  } catch (error) {
    if (error instanceof MurmurError) throw error
    // The machine may only be slow. With a deadline each, the record at fault is named.
    return group.map(one)
  }
}

async function writeExample(
  example: Conversation,
  { sequences, notes, needed }: Encoded,
  sink: TokenSink,
): Promise<void> {
  sink.noteUnread(example.unread)
  for (const note of notes.concat(example.doubt ?? [])) await sink.note(note, example.place, needed)
  if (sequences.length === 0) return
  const { tokens, trained, cuts } = joinSequences(sequences)
  for (const detail of example.details ?? []) sink.noteDetail(detail, example.place)
  await sink.add(
    new Int32Array(tokens.map((token, i) => 2 * token + (trained[i] ? 1 : 0))),
    example.turns.map(({ content }) => content).join(''),
  )
  const counts = sequences.map(each => each.trained.filter(Boolean).length)
  sink.endDocument({ trained: counts, cuts, hash: contentHash(example) })
}
