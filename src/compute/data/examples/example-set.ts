import { MurmurError } from '../../../core/errors.ts'
import { startsOf } from '../documents/corpus.ts'
import type { DataFile } from '../files/data-file.ts'
import type { TextInput } from '../text-input.ts'
import { tokenisedCorpus } from '../tokens/token-cache.ts'
import { rehash } from '../tokens/token-hashes.ts'
import type { TokenisedCorpus, TokenNotes } from '../tokens/token-sequence.ts'
import { noteWarnings } from '../tokens/tokenise.ts'
import type { Example } from './example.ts'
import { exampleSource } from './example-source.ts'

/** Tokenised examples, read from the token cache by index. It stores twice each token, plus one if the loss counts it. */
export class ExampleSet {
  /** The number of tokens in each example. */
  readonly sizes: readonly number[]
  /** The number of tokens in each example's longest sequence, which is what must fit the context. */
  readonly lengths: readonly number[]
  readonly notes: TokenNotes
  /** Warnings about the examples that were skipped or shortened. */
  readonly warnings: readonly string[]
  readonly #file: TokenisedCorpus
  readonly #starts: Float64Array

  private constructor(file: TokenisedCorpus, context: number, { longestContext }: TextInput) {
    this.sizes = file.tokens
    this.lengths = file.tokens.map((size, index) => {
      const cuts = file.notes.cuts?.[index]
      return cuts ? Math.max(...[...cuts, size].map((end, i) => end - (cuts[i - 1] ?? 0))) : size
    })
    this.notes = file.notes
    this.warnings = noteWarnings(file.notes, context, longestContext)
    this.#file = file
    this.#starts = startsOf(file.tokens)
  }

  /**
   * Tokenises the files' examples, or finds them in the cache.
   * @throws MurmurError `DATA_INVALID`; `CORPUS_TOO_SMALL` if no example is left; see `tokenisedCorpus`
   */
  static async open(files: readonly DataFile[], input: TextInput, context: number): Promise<ExampleSet> {
    const set = new ExampleSet(await tokenisedCorpus(exampleSource(files, input, context), input.cache), context, input)
    if (set.sizes.length > 0) return set
    set.close()
    throw new MurmurError({ code: 'CORPUS_TOO_SMALL', message: ['No example is left', ...set.warnings].join('. ') })
  }

  /** Records that were too long or rated as bad, or lacked a prompt or an answer. */
  get skipped(): number {
    return (this.notes.tooLong?.count ?? 0) + (this.notes.empty?.count ?? 0) + (this.notes.rejected?.count ?? 0)
  }

  at(index: number): Example {
    const stored = new Int32Array(this.sizes[index]!)
    this.#file.read(this.#starts[index]!, stored)
    const cuts = this.notes.cuts?.[index]
    return {
      tokens: Array.from(stored, value => value >> 1),
      trained: Array.from(stored, value => value % 2 === 1),
      ...(cuts && { cuts }),
    }
  }

  /** Returns a hash for each example, which is equal for equal examples. */
  hashes(seed: number): Float64Array {
    return rehash(this.notes.hashes!, seed)
  }

  close(): void {
    this.#file.close()
  }
}
