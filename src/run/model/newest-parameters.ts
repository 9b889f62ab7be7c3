import type {
  GeneratedToken,
  GenerationInit,
  ReviewedToken,
  TokenGenerator,
} from '../../compute/generate/token-generator.ts'
import { abortable } from '../../core/time/deadline.ts'

export interface NewestParametersComponents {
  generator: TokenGenerator
  /** Copies the newest parameters to where the generator reads them. */
  read(): Promise<unknown>
}

/**
 * A generator for a model that is still being trained. Each request first copies the trainer's newest parameters, and
 * requests in progress go on with them too.
 */
export class NewestParameters implements TokenGenerator {
  readonly #components: NewestParametersComponents
  #reading: Promise<void> | undefined
  #haveRead = false

  constructor(components: NewestParametersComponents) {
    this.#components = components
  }

  get context(): number {
    return this.#components.generator.context
  }

  get isOpen(): boolean {
    return this.#components.generator.isOpen
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    await this.#newest(signal)
    yield* this.#components.generator.generate(init, signal)
  }

  get greedy(): TokenGenerator['greedy'] {
    const { generator } = this.#components
    return generator.greedy && ((batch, signal) => this.#newest(signal).then(() => generator.greedy!(batch, signal)))
  }

  get greedyTokens(): number | undefined {
    return this.#components.generator.greedyTokens
  }

  async review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<readonly ReviewedToken[]> {
    await this.#newest(signal)
    return await this.#components.generator.review(tokens, first, signal)
  }

  forget(): void {
    this.#components.generator.forget()
  }

  async close(): Promise<void> {
    await this.#components.generator.close()
  }

  async #newest(signal: AbortSignal): Promise<void> {
    this.#reading ??= this.#read().finally(() => {
      this.#reading = undefined
    })
    await abortable(this.#reading, signal)
  }

  /** Copies the parameters, which the trainer allows between two steps, and drops what was cached for the old ones. */
  async #read(): Promise<void> {
    try {
      await this.#components.read()
      this.#haveRead = true
    } catch (error) {
      if (!this.#haveRead) throw error // else training has ended, and answers end with the last parameters
    }
    this.forget()
  }
}
