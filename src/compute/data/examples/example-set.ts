import { MurmurError } from '../../../core/errors.ts'
import { startsOf } from '../corpus.ts'
import type { DataFile } from '../files/data-file.ts'
import { invalidData } from '../files/invalid-data.ts'
import { withSystem } from '../files/record-content.ts'
import type { TextInput } from '../text-input.ts'
import { tokenisedCorpus } from '../token-cache.ts'
import { hashDocuments, rehash } from '../token-hashes.ts'
import type { TokenisedCorpus, TokenNotes } from '../token-sequence.ts'
import { noteWarnings, type TokenSink, type TokenSource } from '../tokenise.ts'
import { ConversationEncoder, type Example } from './encode-conversation.ts'
import { type Conversation, contentHash, readExamples } from './read-examples.ts'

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

  /** Equal for equal examples. @param byTokens as stored runs split their data, though a template may print the date */
  hashes(seed: number, byTokens: boolean): Float64Array {
    return byTokens ? hashDocuments(this.#file, this.sizes, seed) : rehash(this.notes.hashes!, seed)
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
  const encoder = await ConversationEncoder.open(tokenizer, format, settings.reader !== undefined)
  const encode = ({ turns, tools, variables, place }: Conversation): ReturnType<typeof encoder.encode> => {
    try {
      return encoder.encode(withSystem(turns, settings.system), context, { tools, variables })
    } catch (cause) {
      throw invalidData(place, (cause as Error).message, cause)
    }
  }
  const writeExample = async (example: Conversation, sink: TokenSink): Promise<void> => {
    const { turns, place } = example
    sink.noteUnread(example.unread)
    if (example.isRejected) return await sink.note('rejected', place)
    if (!turns.some(({ isTrained }) => isTrained)) return await sink.note('empty', place)
    const { tokens, trained, needed, lacksReasoning } = encode(example)
    if (lacksReasoning) await sink.note('reasoning', place)
    if (needed) await sink.note(tokens.length > 0 ? 'shortened' : 'tooLong', place, needed)
    if (tokens.length === 0) return
    await sink.add(
      new Int32Array(tokens.map((token, i) => 2 * token + (trained[i] ? 1 : 0))),
      turns.map(({ content }) => content).join(''),
    )
    sink.endDocument({ trained: trained.filter(Boolean).length, hash: contentHash(example) })
  }
  return {
    files,
    id: JSON.stringify(['examples', tokenizer.id, format, settings.fields, settings.system, context, settings.reader]),
    vocabulary: 2 * tokenizer.vocabulary,
    async write(file, sink) {
      for await (const example of readExamples(file, settings, sink.onRead)) await writeExample(example, sink)
    },
  }
}
