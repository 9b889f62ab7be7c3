import type { Arena } from '../../core/arena.ts'
import { addScaled, blend } from '../../core/vector.ts'

/**
 * Where the next update will probably take a stage's parameters: as far again as the last one did (PipeOptim, Guan et al. 2023,
 * arXiv:2312.00839). A forward pass whose gradient will arrive after that update is computed there. It takes no memory until one is.
 */
export class PredictedWeights {
  readonly #parameters: Float32Array
  readonly #arena: Pick<Arena, 'floats'>
  #values: Float32Array | undefined
  #state: 'unknown' | 'updating' | 'known' = 'unknown'

  constructor(parameters: Float32Array, arena: Pick<Arena, 'floats'>) {
    this.#parameters = parameters
    this.#arena = arena
  }

  /** Undefined until an update has followed the first call. */
  read(): Float32Array | undefined {
    this.#values ??= this.#arena.floats(this.#parameters.length)
    return this.#state === 'known' ? this.#values : undefined
  }

  beforeUpdate(): void {
    if (!this.#values) return
    this.#values.set(this.#parameters)
    this.#state = 'updating'
  }

  afterUpdate(): void {
    if (this.#state !== 'updating') return
    blend(this.#values!, -1, this.#parameters, 2)
    this.#state = 'known'
  }

  /** An exchange moves the prediction as it moves the parameters. */
  add(offset: number, delta: Float32Array, scale: number): void {
    if (this.#values) addScaled(this.#values.subarray(offset, offset + delta.length), delta, scale)
  }

  /** The parameters have been replaced. */
  forget(): void {
    this.#state = 'unknown'
  }
}
