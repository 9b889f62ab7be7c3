import type { Arena } from '../../core/vectors/arena.ts'
import { addScaled, blend } from '../../core/vectors/vector.ts'

/**
 * Predicts a stage's parameters after the next update, which is assumed to move them as the last one did (PipeOptim,
 * Guan et al. 2023, arXiv:2312.00839). A forward pass whose gradient will arrive after that update uses the prediction.
 * No memory is allocated until the first such pass.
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

  /** Returns the predicted weights, or undefined until an update has followed the first call. */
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

  /** Moves the prediction by the same delta that an exchange adds to the parameters. */
  add(offset: number, delta: Float32Array, scale: number): void {
    if (this.#values) addScaled(this.#values.subarray(offset, offset + delta.length), delta, scale)
  }

  /** Drops the prediction. Call it when the parameters are replaced. */
  forget(): void {
    this.#state = 'unknown'
  }
}
