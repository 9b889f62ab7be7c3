import type { LargerModels } from '../../compute/generate/larger-models.ts'
import { hasPenalties } from '../../compute/generate/penalties.ts'
import type {
  GeneratedToken,
  GenerationInit,
  ReviewedToken,
  TokenGenerator,
} from '../../compute/generate/token-generator.ts'
import { MurmurError } from '../../core/errors.ts'

/** The generator of a server without a model of its own: it passes every request to other peers' models. */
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

  /**
   * The longest context of the models in reach. While there is none, it stays that of the last ones, so that a request
   * fails for the right reason.
   */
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
    // There is no local cache to clear.
  }

  async close(): Promise<void> {
    this.#isOpen = false
  }
}
