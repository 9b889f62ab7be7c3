import { MurmurError } from '../../../core/errors.ts'
import type { Tool } from '../chat-template.ts'
import { startsOf } from '../corpus.ts'
import { type DataFile, readRecords } from '../files/data-file.ts'
import { invalidData, type Place } from '../files/invalid-data.ts'
import { conversationOf, offeredTools, type Turn, withSystem } from '../files/record-content.ts'
import type { TextInput } from '../text-input.ts'
import { tokenisedCorpus } from '../token-cache.ts'
import { hashDocuments } from '../token-hashes.ts'
import type { TokenisedCorpus, TokenNotes } from '../token-sequence.ts'
import { noteWarnings, type TokenSink, type TokenSource } from '../tokenise.ts'
import { ConversationEncoder, type Example } from './encode-conversation.ts'

/** Tokenised examples, read from the token cache by index. It stores twice each token, plus one if the loss counts it. */
export class ExampleSet {
  /** Tokens of each example. */
  readonly sizes: readonly number[]
  readonly notes: TokenNotes
  /** About the examples that were skipped or shortened. */
  readonly warnings: readonly string[]
  readonly #file: TokenisedCorpus
  readonly #starts: Float64Array

  private constructor(file: TokenisedCorpus, context: number) {
    this.sizes = file.tokens
    this.notes = file.notes
    this.warnings = noteWarnings(file.notes, context)
    this.#file = file
    this.#starts = startsOf(file.tokens)
  }

  /** @throws MurmurError `DATA_INVALID`; `CORPUS_TOO_SMALL` if no example is left; see `tokenisedCorpus` */
  static async open(files: readonly DataFile[], input: TextInput, context: number): Promise<ExampleSet> {
    const set = new ExampleSet(await tokenisedCorpus(await exampleSource(files, input, context), input.cache), context)
    if (set.sizes.length > 0) return set
    set.close()
    throw new MurmurError({ code: 'CORPUS_TOO_SMALL', message: ['No example is left', ...set.warnings].join('. ') })
  }

  at(index: number): Example {
    const stored = new Int32Array(this.sizes[index]!)
    this.#file.read(this.#starts[index]!, stored)
    return { tokens: Array.from(stored, value => value >> 1), trained: Array.from(stored, value => value % 2 === 1) }
  }

  /** Equal for equal examples. */
  hashes(seed: number): Float64Array {
    return hashDocuments(this.#file, this.sizes, seed)
  }

  close(): void {
    this.#file.close()
  }
}

async function exampleSource(
  files: readonly DataFile[],
  { tokenizer, format, settings }: TextInput,
  context: number,
): Promise<TokenSource> {
  const encoder = await ConversationEncoder.open(tokenizer, format)
  const encode = (turns: Turn[], tools: Tool[], place: Place): ReturnType<typeof encoder.encode> => {
    try {
      return encoder.encode(withSystem(turns, settings.system), context, tools)
    } catch (cause) {
      throw invalidData(place, (cause as Error).message, cause)
    }
  }
  const writeExample = async (turns: Turn[], tools: Tool[], place: Place, sink: TokenSink): Promise<void> => {
    if (!turns.some(({ isTrained }) => isTrained)) return await sink.note('empty', place)
    const { tokens, trained, needed } = encode(turns, tools, place)
    if (needed) await sink.note(tokens.length > 0 ? 'shortened' : 'tooLong', place, needed)
    if (tokens.length === 0) return
    await sink.add(
      new Int32Array(tokens.map((token, i) => 2 * token + (trained[i] ? 1 : 0))),
      turns.map(({ content }) => content).join(''),
    )
    sink.endDocument(trained.filter(Boolean).length)
  }
  return {
    files,
    id: JSON.stringify(['examples', tokenizer.id, format, settings.fields, settings.system, context]),
    vocabulary: 2 * tokenizer.vocabulary,
    async write(file, sink) {
      for await (const { values, schema, place } of readRecords(file, settings, sink.onRead)) {
        const turns = answersOnly(conversationOf(values, schema.columns, place))
        await writeExample(turns, offeredTools(values, schema.columns, place), place, sink)
      }
    },
  }
}

/** An empty message, or one that answers nothing, is not worth learning. */
function answersOnly(turns: readonly Turn[]): Turn[] {
  const first = turns.findIndex(({ role, content }) => role !== 'system' && content.trim() !== '')
  return turns.map((turn, i) => ({
    ...turn,
    isTrained: turn.isTrained && i > first && (turn.content.trim() !== '' || 'tool_calls' in turn),
  }))
}
