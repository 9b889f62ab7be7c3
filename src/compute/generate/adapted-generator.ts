import type { GeneratedToken, GenerationInit, ReviewedToken, TokenGenerator } from './token-generator.ts'

/** Generates with one of a model's adapters. All of the model's adapters share its generator. */
export class AdaptedGenerator implements TokenGenerator {
  readonly #model: TokenGenerator
  readonly #adapter: string

  /** @param model a generator that was opened with the adapter. Its owner closes it. */
  constructor(model: TokenGenerator, adapter: string) {
    this.#model = model
    this.#adapter = adapter
  }

  get context(): number {
    return this.#model.context
  }

  get isOpen(): boolean {
    return this.#model.isOpen
  }

  generate(init: GenerationInit, signal: AbortSignal): AsyncIterable<GeneratedToken> {
    return this.#model.generate({ ...init, adapter: this.#adapter }, signal)
  }

  review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<readonly ReviewedToken[]> {
    return this.#model.review(tokens, first, signal, this.#adapter)
  }

  forget(): void {
    this.#model.forget()
  }

  async close(): Promise<void> {}
}
