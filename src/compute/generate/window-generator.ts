import type { InferenceGraph } from '../engine/engine.ts'
import { Generation, type GenerationLimits, Review } from './generation.ts'
import type { GeneratedToken, GenerationInit, ReviewedToken, TokenGenerator } from './token-generator.ts'

/**
 * Generates without a KV cache, by computing the whole sequence again for each token. This works for any model that has
 * logits, on any backend.
 */
export class WindowGenerator implements TokenGenerator {
  readonly #graph: InferenceGraph
  readonly #limits: GenerationLimits
  isOpen = true

  /** @param graph maps the input `inputs`, int32 [1, context], to logits [1, context, vocabulary] */
  constructor(graph: InferenceGraph, limits: GenerationLimits) {
    this.#graph = graph
    this.#limits = limits
  }

  get context(): number {
    return this.#limits.context
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    const generation = new Generation(init, this.#limits)
    while (!generation.isComplete) {
      signal.throwIfAborted()
      const at = await this.#logits(generation.tokens)
      const next = generation.read(at(generation.wanted))
      if (!next) return
      yield next
    }
  }

  async review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<ReviewedToken[]> {
    const review = new Review(tokens, first, this.#limits)
    signal.throwIfAborted()
    const at = await this.#logits(review.tokens)
    const all: ReviewedToken[] = []
    while (!review.isComplete) all.push(review.read(at(review.wanted)))
    return all
  }

  forget(): void {
    // Nothing is cached from one token to the next.
  }

  async close(): Promise<void> {
    this.isOpen = false
    await this.#graph.release()
  }

  /** Runs the model over the tokens, and returns a function that gives the logits after the token at an index. */
  async #logits(tokens: readonly number[]): Promise<(index: number) => Float32Array> {
    // The input is padded at the end. Attention is causal, so padding does not affect earlier positions.
    const inputs = new Int32Array(this.context)
    inputs.set(tokens)
    const [logits] = await this.#graph.run({ inputs })
    const vocabulary = logits!.length / this.context
    return index => logits!.subarray(index * vocabulary, (index + 1) * vocabulary)
  }
}
