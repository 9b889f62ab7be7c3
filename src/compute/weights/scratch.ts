/** Memory that is used again and again, and grows to the largest request. */
export class Scratch {
  #buffer = new ArrayBuffer(0)

  /** Returns vectors of these lengths, which reuse the memory of the previous call's. They are not cleared. */
  floats(lengths: readonly number[]): Float32Array[] {
    return this.bytes(lengths.map(length => 4 * length)).map(
      ({ buffer, byteOffset, length }) => new Float32Array(buffer, byteOffset, length / 4),
    )
  }

  /** Frees the memory. Detaching the buffer does that at once, even if idle sessions still refer to it. */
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
