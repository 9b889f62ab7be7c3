/**
 * How long to wait for a mask, which is rarely later than this. Waiting longer would cost the rest of the batch more
 * than repeating a position does.
 */
const WAIT_MS = 10

/**
 * The tokens allowed next, a bit each, in memory that a grammar's thread writes and the sampler's thread reads. They alternate without a
 * lock, because each mask depends on the token that was sampled under the previous one.
 */
export class TokenMask {
  /** The number of masks published. */
  readonly #count: Int32Array
  readonly #bits: Int32Array
  #applied = 0

  static allocate(tokens: number): SharedArrayBuffer {
    return new SharedArrayBuffer(4 + 4 * Math.ceil(tokens / 32))
  }

  constructor(memory: SharedArrayBuffer) {
    this.#count = new Int32Array(memory, 0, 1)
    this.#bits = new Int32Array(memory, 4)
  }

  publish(bits: Int32Array): void {
    this.#bits.set(bits)
    Atomics.add(this.#count, 0, 1)
    Atomics.notify(this.#count, 0)
  }

  /** Returns whether the next mask has been published, after blocking briefly if need be. */
  isReady(): boolean {
    Atomics.wait(this.#count, 0, this.#applied, WAIT_MS)
    return Atomics.load(this.#count, 0) > this.#applied
  }

  /** Uses up the mask: sets the logits of forbidden tokens to -Infinity, and returns whether any token is left. */
  apply(logits: Float32Array): boolean {
    const bits = this.#bits
    let isAnyLeft = false
    for (let token = 0; token < logits.length; token++) {
      if ((bits[token >> 5]! >> (token & 31)) & 1) isAnyLeft = true
      else logits[token] = Number.NEGATIVE_INFINITY
    }
    this.#applied++
    return isAnyLeft
  }
}
