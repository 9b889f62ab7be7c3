import { drainMs } from '../../core/mesh/slowest-link.ts'
import { abortable } from '../../core/time/deadline.ts'
import { channelBroken } from '../byte-stream.ts'
import { ReceivedBytes } from '../received-bytes.ts'
import type { PeerId, TakeChunk } from '../transport.ts'

/** How long `close` waits for the last bytes to leave. */
export const CLOSE_MS = 5_000

/** How long the other side may take to end a stream that is closed here before it is reset; longer while it is read. */
const LINGER_MS = 10_000

interface StreamStateInit {
  /** Resets the stream. */
  abort(error: Error): void
  /** Called after a chunk was read, so that the other side may send more. */
  onRead(): void
}

/**
 * The state of this side of a stream, whatever carries it: what arrived, the writer that waits for room, and how both
 * learn that it broke.
 */
export class StreamState {
  readonly received: ReceivedBytes
  readonly #peer: PeerId
  readonly #abort: (error: Error) => void
  readonly #broken = new AbortController()
  #failure: Error | undefined
  #room: PromiseWithResolvers<void> | undefined
  #readers = 0
  #arrived = 0
  #sent = 0
  #released = false
  #linger: ReturnType<typeof setTimeout> | undefined

  constructor(peer: PeerId, { abort, onRead }: StreamStateInit) {
    this.#peer = peer
    this.#abort = abort
    this.received = new ReceivedBytes(onRead)
  }

  /** See `ByteStream`. */
  get broken(): AbortSignal {
    return this.#broken.signal
  }

  /** See `ByteStream`. */
  read(signal: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#reading(this.received.read(signal))
  }

  /** See `ByteStream`. */
  readEach(length: number, take: TakeChunk, signal: AbortSignal): Promise<void> {
    return this.#reading(this.received.readEach(length, take, signal))
  }

  /** Counts bytes that came in: a stream that still gets some is not silent. */
  onArrival(bytes: number): void {
    this.#arrived += bytes
  }

  /** Counts bytes that went out: the other side cannot end the stream before it has them. */
  onSent(bytes: number): void {
    this.#sent += bytes
  }

  /** The bytes sent and received so far. */
  get moved(): number {
    return this.#sent + this.#arrived
  }

  throwIfFailed(): void {
    if (this.#failure) throw this.#failure
  }

  /** Resolves with the next `onRoom`. */
  async untilRoom(signal: AbortSignal): Promise<void> {
    this.throwIfFailed()
    this.#room = Promise.withResolvers()
    await abortable(this.#room.promise, signal)
  }

  onRoom(): void {
    this.#room?.resolve()
  }

  fail(error: Error): void {
    this.received.fail(error)
    this.#failWriter(error)
    this.#broken.abort(error)
  }

  /**
   * Records that the stream has closed.
   * @param error the cause, if the stream was reset. Otherwise what arrived can still be read.
   */
  onClose(error: Error | undefined): void {
    clearTimeout(this.#linger)
    if (error) this.fail(error)
    else this.#failWriter(channelBroken(this.#peer, 'is closed'))
  }

  /** Discards what was not read and what still arrives. */
  release(): void {
    this.#released = true
    this.received.fail(channelBroken(this.#peer, 'was released'))
  }

  /**
   * Resets the stream if the other side stays silent without ending it. Call it after closing this side, or such a
   * stream would stay open.
   */
  resetWhenSilent(): void {
    clearTimeout(this.#linger)
    const before = this.#arrived
    this.#linger = setTimeout(() => {
      const used = !this.#released && (this.#readers > 0 || this.#arrived > before)
      if (used) this.resetWhenSilent()
      else this.#abort(channelBroken(this.#peer, 'was never closed by the other side'))
    }, LINGER_MS + drainMs(this.#sent))
  }

  async #reading<T>(read: Promise<T>): Promise<T> {
    this.#readers += 1
    try {
      return await read
    } finally {
      this.#readers -= 1
    }
  }

  #failWriter(error: Error): void {
    this.#failure ??= error
    this.#room?.promise.catch(() => {}) // without a waiting writer the rejection would be unhandled
    this.#room?.reject(this.#failure)
  }
}
