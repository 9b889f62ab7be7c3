import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { hasPenalties } from '../../compute/generate/penalties.ts'
import type {
  GeneratedToken,
  GenerationInit,
  ReviewedToken,
  TokenGenerator,
} from '../../compute/generate/token-generator.ts'
import { MurmurError } from '../../core/errors.ts'

/** Generates with the models of other peers alone. */
export class RemoteGenerator implements TokenGenerator {
  readonly #models: LargerModels
  #context = 0
  #isOpen = true

  constructor(models: LargerModels) {
    this.#models = models
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** While no model is in reach, that of the last ones: a question then fails for the right reason. */
  get context(): number {
    this.#context = this.#models.context || this.#context
    return this.#context
  }

  generate(init: GenerationInit, signal: AbortSignal): AsyncIterable<GeneratedToken> {
    if (init.mask || hasPenalties(init)) {
      const message =
        'Expected no `response_format`, `tools` or penalties: they need a local model, and this server has none'
      throw new MurmurError({ code: 'USAGE', message })
    }
    return this.#models.generate(init, signal)
  }

  async review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<readonly ReviewedToken[]> {
    return (await this.#models.review(tokens, first, signal)).tokens
  }

  forget(): void {
    // Nothing is kept here.
  }

  async close(): Promise<void> {
    this.#isOpen = false
  }
}
