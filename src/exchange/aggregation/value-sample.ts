/** The largest number of values in a sample. */
const SAMPLE = 1024

/** Evenly spaced values of a vector, always from the same places. The sample of a sample is that sample. */
export class ValueSample {
  readonly values: Float32Array
  readonly #length: number
  #taken = 0

  /** @param length the length of the whole vector */
  constructor(length: number) {
    this.values = new Float32Array(Math.min(SAMPLE, length))
    this.#length = length
  }

  /** Takes the sample's values from the next piece of the vector, which begins at `start`. Pass the pieces in order. */
  take(piece: Float32Array, start: number): void {
    const { values } = this
    for (; this.#taken < values.length; this.#taken++) {
      const at = Math.floor((this.#taken * this.#length) / values.length) - start
      if (at >= piece.length) return
      values[this.#taken] = piece[at]!
    }
  }
}

export function sampleOf(vector: Float32Array): Float32Array {
  const sample = new ValueSample(vector.length)
  sample.take(vector, 0)
  return sample.values
}
