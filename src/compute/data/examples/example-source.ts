import { MurmurError } from '../../../core/errors.ts'
import { runWithin } from '../../../core/time/run-within.ts'
import { HARMONY, type TextFormat, templateMarks } from '../chat/text-format.ts'
import type { DataFile } from '../files/data-file.ts'
import { describePlace, invalidData } from '../files/invalid-data.ts'
import { type Turn, withSystem } from '../files/record-content.ts'
import type { TextInput } from '../text-input.ts'
import type { Omission } from '../tokens/token-sequence.ts'
import type { TokenSink, TokenSource } from '../tokens/tokenise.ts'
import { ConversationEncoder, type Example } from './encode-conversation.ts'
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
const RENDERING = 4

interface Encoded extends Example {
  notes: Omission[]
  needed?: number
}

type Encode = (example: Conversation) => Encoded

/**
 * Returns the source that turns each record into one example for `ExampleSet`. @throws MurmurError `USAGE` for a chat
 * format that cannot be served
 */
export async function exampleSource(
  files: readonly DataFile[],
  input: TextInput,
  context: number,
): Promise<TokenSource> {
  const { tokenizer, format, settings } = input
  if (format.template?.jinja.includes(HARMONY)) {
    const message =
      "The base's chat format (Harmony, as in gpt-oss) is not supported: served answers would hold its channel markers. Choose another base, or train this one on documents"
    throw new MurmurError({ code: 'USAGE', message })
  }
  const encode = await encoderOf(input, context)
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
    ]),
    vocabulary: 2 * tokenizer.vocabulary,
    async write(file, sink) {
      for await (const group of inGroups(readExamples(file, settings, sink.onRead))) {
        for (const example of group) prompts.add(example)
        for (const [i, encoded] of encodeGroup(group, encode).entries()) {
          if (encoded.needed || encoded.tokens.length > 0) answers.add(group[i]!, !encoded.needed)
          await writeExample(group[i]!, encoded, sink)
        }
      }
    },
    prompt: () => prompts.found,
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

/** Turns a conversation into the tokens that are trained on. */
export async function encoderOf(
  { tokenizer, format, settings }: Omit<TextInput, 'cache'>,
  context: number,
): Promise<Encode> {
  const encoder = await ConversationEncoder.open(tokenizer, format)
  const marks = await templateMarks(format)
  const ends = format.ends.map(token => tokenizer.decode([token])).filter(Boolean)
  return ({ turns: given, tools, variables, isRejected, hasStructure }) => {
    if (isRejected || !given.some(({ isTrained }) => isTrained))
      return { tokens: [], trained: [], notes: [isRejected ? 'rejected' : 'empty'] }
    const turns = given.map(turn => withoutEnd(turn, ends))
    const prompt = turns.length === 2 ? marks.asPrompt(turns[0]!.content) : undefined
    const encoded = encoder.encode(withSystem(turns, settings.system), context, { tools, variables, prompt })
    const learnable = withLearnableEnd(encoded, format)
    const notes = [
      encoded.lacksReasoning && 'reasoning',
      encoded.needed && (encoded.tokens.length > 0 ? 'shortened' : 'tooLong'),
      !prompt && turns.some(({ content }) => marks.hasMarkers(content)) && 'markers',
      hasStructure && 'structure',
      learnable && 'otherEnd',
    ] as const
    return { ...encoded, ...learnable, notes: notes.filter(note => typeof note === 'string') }
  }
}

/** Removes an end token from an answer's text, since the template adds it. A </s> that closes an HTML tag stays. */
function withoutEnd(turn: Turn, ends: readonly string[]): Turn {
  const content = turn.content.trimEnd()
  const end = ends.find(each => content.endsWith(each) && !(each === '</s>' && content.includes('<s>')))
  return end && turn.role === 'assistant' ? { ...turn, content: content.slice(0, -end.length) } : turn
}

/**
 * Replaces an end token that the model cannot learn. Returns undefined if the example needs no change. Earlier answers
 * keep the template's token, as served prompts do, but the loss leaves it out.
 */
function withLearnableEnd({ tokens, trained }: Example, { ends, unlearned }: TextFormat): Example | undefined {
  if (!unlearned?.includes(tokens.at(-1)!)) return undefined
  const changed = tokens.with(-1, ends.find(token => !unlearned.includes(token))!)
  return { tokens: changed, trained: trained.map((isTrained, i) => isTrained && !unlearned.includes(changed[i]!)) }
}

async function writeExample(
  example: Conversation,
  { tokens, trained, notes, needed }: Encoded,
  sink: TokenSink,
): Promise<void> {
  sink.noteUnread(example.unread)
  for (const note of notes.concat(example.doubt ?? [])) await sink.note(note, example.place, needed)
  if (tokens.length === 0) return
  for (const detail of example.details ?? []) sink.noteDetail(detail, example.place)
  await sink.add(
    new Int32Array(tokens.map((token, i) => 2 * token + (trained[i] ? 1 : 0))),
    example.turns.map(({ content }) => content).join(''),
  )
  sink.endDocument({ trained: trained.filter(Boolean).length, hash: contentHash(example) })
}
