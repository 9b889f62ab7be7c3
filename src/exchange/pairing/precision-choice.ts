import { sampleOf } from '../aggregation/value-sample.ts'
import type { Precision } from './view.ts'

/** Half a level of int8, as a share of the size of normally distributed values. Most of a smaller difference is rounded away. */
const UNRESOLVED = 0.012

/** Shares of their size by which values must have moved in all, for that to span four levels of a codec. */
const RESOLVES = { int8: 0.1, float16: 0.006 }

/**
 * Chooses more precision than int8 for a shard where that would lose what training has done. Rounding hides differences below 2% of the
 * weights. That is harmless once training has moved them much further, but at a fine-tuning rate it is the whole update.
 */
export class PrecisionChoice {
  /** The codec for the next exchange, if int8 will not do. */
  wanted: Precision | undefined
  /** Samples of this peer's values before its first step, and at its latest exchange. */
  readonly #first: Float32Array
  #latest: Float32Array

  /** @param values the values with which this peer begins */
  constructor(values: Float32Array) {
    this.#first = sampleOf(values)
    this.#latest = this.#first
  }

  /** Samples this peer's current values. Call it before a codec has rounded them. */
  onRead(values: Float32Array): void {
    this.#latest = sampleOf(values)
  }

  /** Chooses the next precision from the root mean squares of the way to a partner, and of this peer's values. */
  onDifference(distance: number, size: number): void {
    if (distance < UNRESOLVED * size) this.wanted = precisionFor(this.#first, this.#latest)
  }
}

/**
 * Chooses a precision by how far the values have moved. It sums absolute values, so that a new head that learns fast
 * does not speak for the whole model.
 */
function precisionFor(first: Float32Array, latest: Float32Array): Precision | undefined {
  const moved = latest.reduce((sum, value, i) => sum + Math.abs(value - first[i]!), 0)
  const size = latest.reduce((sum, value) => sum + Math.abs(value), 0)
  if (moved === 0 || moved >= RESOLVES.int8 * size) return undefined
  return moved >= RESOLVES.float16 * size ? 'float16' : 'float32'
}
