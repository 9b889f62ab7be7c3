/** Memory that is used again and again, and grows to the largest request. */
export class Scratch {
  #buffer = new ArrayBuffer(0)

  /** Vectors of these lengths, in place of those of the previous call. They are not cleared. */
  floats(lengths: readonly number[]): Float32Array[] {
    return this.bytes(lengths.map(length => 4 * length)).map(
      ({ buffer, byteOffset, length }) => new Float32Array(buffer, byteOffset, length / 4),
    )
  }

  /** Detaching frees the memory at once, although idle sessions still refer to it. */
  release(): void {
    this.#buffer = this.#buffer.transfer(0)
  }

  bytes(lengths: readonly number[]): Uint8Array[] {
    const total = lengths.reduce((sum, length) => sum + length, 0)
    if (total > this.#buffer.byteLength) {
      this.release()
      this.#buffer = new ArrayBuffer(total)
    }
    let end = 0
    return lengths.map(length => {
      end += length
      return new Uint8Array(this.#buffer, end - length, length)
    })
  }
}
