import type { ParameterLayout } from '../../../core/layout.ts'

type Visit = (offset: number, values: Float32Array) => Promise<void>

/**
 * A loop's forward pass writes its own data's statistics into the model. Here their change travels in the gradient, as the built-in
 * trainer's does, and whoever reads the model gets the mean of all sites'.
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

  /** Before the loop's first batch. */
  async start(): Promise<void> {
    for (const { offset, common } of this.#ranges) await this.#loop.read(offset, common)
  }

  /** Shows `visit` each part of these values that holds statistics, beside the common ones. */
  overlap(start: number, values: Float32Array, visit: (part: Float32Array, common: Float32Array) => void): void {
    for (const { offset, common } of this.#ranges) {
      const [from, to] = [Math.max(start, offset), Math.min(start + values.length, offset + common.length)]
      if (from < to) visit(values.subarray(from - start, to - start), common.subarray(from - offset, to - offset))
    }
  }

  async addTo(gradient: Float32Array): Promise<void> {
    await Promise.all(this.#ranges.map(({ offset, own }) => this.#loop.read(offset, own)))
    for (const { offset, common, own } of this.#ranges)
      for (let i = 0; i < own.length; i++) gradient[offset + i] = common[i]! - own[i]!
  }

  /** Also after a failed sum: the loop's own change must not enter a second one. */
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
