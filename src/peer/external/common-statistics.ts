import type { ParameterLayout } from '../../core/model/layout.ts'

type Visit = (offset: number, values: Float32Array) => Promise<void>

/**
 * Holds a model's statistics, such as batch normalization's running means, equal at all sites that sum gradients. A
 * loop's forward pass writes its own data's statistics into the model. Here their change travels in the gradient, as
 * the built-in trainer's does, and whoever reads the model gets the mean of all sites'.
 */
export class CommonStatistics {
  readonly #loop: Record<'read' | 'add', Visit>
  readonly #ranges: { offset: number; common: Float32Array; own: Float32Array }[]

  constructor({ tensors }: ParameterLayout, loop: Record<'read' | 'add', Visit>) {
    this.#loop = loop
    const joined: { offset: number; end: number }[] = []
    for (const [i, { statistic, offset, length }] of tensors.entries()) {
      if (statistic && !tensors[i - 1]?.statistic) joined.push({ offset, end: offset })
      if (statistic) joined.at(-1)!.end = offset + length
    }
    this.#ranges = joined.map(({ offset, end }) => ({
      offset,
      common: new Float32Array(end - offset),
      own: new Float32Array(end - offset),
    }))
  }

  /** Reads the loop's statistics as the common ones. Call it before the loop's first batch. */
  async start(): Promise<void> {
    for (const { offset, common } of this.#ranges) await this.#loop.read(offset, common)
  }

  /**
   * Calls `visit` with each range of `values` that holds statistics, and the common values of the same range.
   * @param start the offset of `values` in the run's vector
   */
  overlap(start: number, values: Float32Array, visit: (part: Float32Array, common: Float32Array) => void): void {
    for (const { offset, common } of this.#ranges) {
      const from = Math.max(start, offset)
      const to = Math.min(start + values.length, offset + common.length)
      if (from < to) visit(values.subarray(from - start, to - start), common.subarray(from - offset, to - offset))
    }
  }

  /** Writes into the gradient how far the loop's statistics have moved from the common ones. Call it before a sum. */
  async addTo(gradient: Float32Array): Promise<void> {
    await Promise.all(this.#ranges.map(({ offset, own }) => this.#loop.read(offset, own)))
    for (const { offset, common, own } of this.#ranges)
      for (let i = 0; i < own.length; i++) gradient[offset + i] = common[i]! - own[i]!
  }

  /**
   * Moves the averaged change from the gradient into the common statistics and the loop's. Call it also after a failed
   * sum, so that the loop's own change does not enter a second one.
   */
  async takeFrom(gradient: Float32Array): Promise<void> {
    for (const { offset, common, own } of this.#ranges) {
      for (let i = 0; i < own.length; i++) {
        common[i]! -= gradient[offset + i]!
        own[i] = common[i]! - own[i]!
      }
      gradient.fill(0, offset, offset + own.length)
    }
    await Promise.all(this.#ranges.map(({ offset, own }) => this.#loop.add(offset, own)))
  }
}
