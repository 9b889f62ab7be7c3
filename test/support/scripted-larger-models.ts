import { byteTokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import type { Answerer, LargerModels, RemoteToken, Review } from '../../src/compute/generate/larger-models.ts'
import type { GenerationInit } from '../../src/compute/generate/token-generator.ts'
import { ScriptedGenerator } from './scripted-generator.ts'

/** A larger model that writes what a test tells it to and fails at a `!`. It finds every other text wrong. */
export class ScriptedLargerModels implements LargerModels {
  readonly context: number
  readonly writer: ScriptedGenerator
  /** Thrown instead of an answer. */
  failure: Error | undefined
  readonly #by: Answerer = { peer: '12D3', model: 'large' }

  constructor(context: number) {
    this.context = context
    this.writer = new ScriptedGenerator(context)
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<RemoteToken> {
    if (this.failure) throw this.failure
    if (init.prompt.length + init.count > this.context) throw new Error('No larger model has so much room')
    for await (const token of this.writer.generate(init, signal)) {
      if (token.token === '!'.charCodeAt(0)) throw new Error('The larger model broke')
      yield { ...token, by: this.#by }
    }
  }

  async review(tokens: readonly number[], first: number): Promise<Review> {
    if (this.failure) throw this.failure
    const own = byteTokenizer.encode(this.writer.text)
    const reviewed = tokens.slice(first).map((_, i) => ({ best: own[i] ?? 0, logProbability: 0, margin: 2 }))
    return { by: this.#by, tokens: reviewed }
  }
}
