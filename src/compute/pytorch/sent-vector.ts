import { rawBytes } from '../../core/bytes/raw-bytes.ts'

/**
 * Remembers what a Python worker has of a vector in main memory. Steps, exchanges and recovery all write that vector, so
 * changes are found by comparing.
 */
export class SentVector {
  #sent: Float32Array | undefined

  /** Returns the values to send, which stay as they are until the next call, or undefined if the worker has them. */
  ifChanged(values: Float32Array): Float32Array | undefined {
    if (this.#sent && Buffer.compare(rawBytes(this.#sent), rawBytes(values)) === 0) return undefined
    this.#sent?.set(values)
    this.#sent ??= values.slice()
    return this.#sent
  }

  /** Call it if the values may not have arrived. */
  forget(): void {
    this.#sent = undefined
  }
}
