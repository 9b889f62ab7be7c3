import type { TokenCacheInit } from '../../compute/data/tokens/token-cache.ts'
import type { TokenisedCorpus, TokenNotes } from '../../compute/data/tokens/token-sequence.ts'
import { type TokenSource, type TokenWriter, tokenise } from '../../compute/data/tokens/tokenise.ts'

export type { TokenCacheInit }

/** Keeps the tokens in memory, as a page has no folder for them: two or four bytes for each. */
export async function tokenisedCorpus(source: TokenSource, init: TokenCacheInit): Promise<TokenisedCorpus> {
  const tokens = new TokensInMemory(source.vocabulary > 0x10000 ? Uint32Array : Uint16Array)
  tokens.notes = await tokenise(source, tokens, init)
  return tokens
}

type Numbers = Uint16Array | Uint32Array

class TokensInMemory implements TokenisedCorpus, TokenWriter {
  readonly tokens: number[] = []
  notes: TokenNotes = { counts: [], bytes: 0 }
  length = 0
  readonly #Numbers: new (
    length: number,
  ) => Numbers
  #values: Numbers
  #documentStart = 0

  constructor(Numbers: new (length: number) => Numbers) {
    this.#Numbers = Numbers
    this.#values = new Numbers(1 << 16)
  }

  async add(tokens: Int32Array): Promise<void> {
    const length = this.length + tokens.length
    if (length > this.#values.length) {
      const longer = new this.#Numbers(Math.max(length, 2 * this.#values.length))
      longer.set(this.#values)
      this.#values = longer
    }
    this.#values.set(tokens, this.length)
    this.length = length
  }

  endDocument(): void {
    this.tokens.push(this.length - this.#documentStart)
    this.#documentStart = this.length
  }

  read(position: number, into: Int32Array): void {
    if (position < 0 || position + into.length > this.length) {
      throw new RangeError(`Expected a read within the corpus's ${this.length} tokens`)
    }
    into.set(this.#values.subarray(position, position + into.length))
  }

  close(): void {}
}
