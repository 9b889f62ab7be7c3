import { collectGarbage } from '../../core/collect-garbage.ts'

/** Outgrown memory of this size is freed at once, so that it does not count twice. */
const LARGE_BYTES = 2 ** 25

/** Memory that is used again and again, and grows to the largest request. */
export class Scratch {
  #buffer = new ArrayBuffer(0)

  /** Vectors of these lengths, in place of those of the previous call. They are not cleared. */
  floats(lengths: readonly number[]): Float32Array[] {
    return this.bytes(lengths.map(length => 4 * length)).map(
      ({ buffer, byteOffset, length }) => new Float32Array(buffer, byteOffset, length / 4),
    )
  }

  bytes(lengths: readonly number[]): Uint8Array[] {
    const total = lengths.reduce((sum, length) => sum + length, 0)
    const before = this.#buffer.byteLength
    if (total > before) {
      this.#buffer = new ArrayBuffer(total)
      if (before >= LARGE_BYTES) collectGarbage()
    }
    let end = 0
    return lengths.map(length => {
      end += length
      return new Uint8Array(this.#buffer, end - length, length)
    })
  }
}
