import { abortable } from '../core/time/deadline.ts'
import type { TakeChunk } from './transport.ts'

/** The memory that a chunk takes besides its bytes. */
const CHUNK_OVERHEAD = 128

/** A reader that takes bytes as they arrive. */
interface Sink extends PromiseWithResolvers<void> {
  take: TakeChunk
  missing: number
}

/** A queue of the bytes that have arrived and were not read yet, for one producer and one reader. */
export class ReceivedBytes {
  readonly #taken: () => void
  #chunks: Uint8Array[] = []
  #length = 0
  #ended = false
  #error: Error | undefined
  #arrival: PromiseWithResolvers<void> | undefined
  #sink: Sink | undefined

  /** @param taken called after a chunk was read, so that the producer may send more */
  constructor(taken: () => void) {
    this.#taken = taken
  }

  /** The number of unread bytes. The producer must limit it. */
  get length(): number {
    return this.#length
  }

  /** The approximate memory of the unread bytes. A chunk of one byte takes much more than one. */
  get memory(): number {
    return this.#length + CHUNK_OVERHEAD * this.#chunks.length
  }

  /** Adds a chunk that has arrived. Returns whether any of it is stored for the reader. */
  push(chunk: Uint8Array): boolean {
    const { byteLength } = chunk // the sink may free the chunk
    if (byteLength === 0 || this.#error || this.#ended) return false
    const poured = this.#sink ? this.#pour(chunk, this.#sink) : 0
    if (poured === byteLength) return false
    this.#chunks.push(poured > 0 ? chunk.subarray(poured) : chunk)
    this.#length += byteLength - poured
    this.#arrival?.resolve()
    return true
  }

  /** Records that no more bytes will come. What is unread can still be read. */
  end(): void {
    this.#ended = true
    this.#sink?.resolve()
    this.#arrival?.resolve()
  }

  /** Discards what is unread and rejects the reader now and for ever. */
  fail(error: Error): void {
    this.#error ??= error
    this.#chunks = []
    this.#length = 0
    this.#sink?.reject(this.#error)
    this.#arrival?.resolve()
  }

  /** Reads the next chunk; undefined after the last. A cancelled read loses nothing. */
  async read(signal: AbortSignal): Promise<Uint8Array | undefined> {
    signal.throwIfAborted()
    while (this.#chunks.length === 0) {
      if (this.#error) throw this.#error
      if (this.#ended) return undefined
      this.#arrival = Promise.withResolvers()
      await abortable(this.#arrival.promise, signal)
    }
    const chunk = this.#chunks.shift()!
    this.#length -= chunk.byteLength
    this.#taken()
    return chunk
  }

  /** See `ByteStream`. */
  async readEach(length: number, take: TakeChunk, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (this.#error) throw this.#error
    if (length === 0) return
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const sink = { promise, resolve, reject, take, missing: length }
    this.#sink = sink
    while (this.#sink && this.#chunks.length > 0) {
      const chunk = this.#chunks.shift()!
      const poured = this.#pour(chunk, sink)
      if (poured < chunk.byteLength) this.#chunks.unshift(chunk.subarray(poured))
      this.#length -= poured
    }
    this.#taken()
    if (this.#ended) sink.resolve()
    try {
      await abortable(sink.promise, signal)
    } finally {
      this.#sink = undefined
    }
  }

  /**
   * Hands a chunk to the sink, and returns the number of bytes that it took. It never throws, because the producer is a
   * handler of events.
   */
  #pour(chunk: Uint8Array, sink: Sink): number {
    const count = Math.min(chunk.byteLength, sink.missing)
    sink.missing -= count
    try {
      sink.take(count < chunk.byteLength ? chunk.subarray(0, count) : chunk)
      if (sink.missing > 0) return count
      sink.resolve()
    } catch (error) {
      sink.reject(error)
    }
    this.#sink = undefined
    return count
  }
}
