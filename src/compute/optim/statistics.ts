import type { ParameterLayout } from '../../core/model/layout.ts'

/**
 * Updates the tensors that hold statistics, such as a moving mean, which the optimizer must not update
 * (`TensorSpec.statistic`). Call `take` before the optimizer's step, and `apply` after it.
 */
export class Statistics {
  readonly #ranges: readonly { offset: number; taken: Float32Array }[]

  constructor(layout: ParameterLayout) {
    this.#ranges = layout.tensors
      .filter(({ statistic }) => statistic)
      .map(({ offset, length }) => ({ offset, taken: new Float32Array(length) }))
  }

  /** Moves the statistics' gradients out of the vector and leaves zeros, which affect neither clipping nor moments. */
  take(gradients: Float32Array): void {
    for (const { offset, taken } of this.#ranges) {
      taken.set(gradients.subarray(offset, offset + taken.length))
      gradients.fill(0, offset, offset + taken.length)
    }
  }

  /** Subtracts the gradients that `take` moved out from the statistics. */
  apply(parameters: Float32Array): void {
    for (const { offset, taken } of this.#ranges) {
      for (const [i, change] of taken.entries()) parameters[offset + i] = parameters[offset + i]! - change
    }
  }
}
