import { copyBytes, pooledBytes } from '../core/bytes/copy-bytes.ts'
import { freeBytes } from '../core/bytes/raw-bytes.ts'
import { abortable } from '../core/time/deadline.ts'
import { type ByteStream, channelBroken } from './byte-stream.ts'
import { ReceivedBytes } from './received-bytes.ts'
import type { PeerId, TakeChunk } from './transport.ts'

/** Bytes that are under way or unread at which the writer waits, and the most that is handed to the wire at a time. */
const WINDOW_BYTES = 256 * 1024
const CHUNK_BYTES = 64 * 1024

/** One direction of a stream whose two ends are in this process. Everything arrives in the order it was handed over. */
export interface Wire {
  /** Bytes that a writer may leave under way: 0 where it waits until they have arrived. */
  readonly buffer: number
  /** Calls `arrive` when the bytes have arrived; never if they were lost with their connection. */
  carry(bytes: number, arrive: () => void): void
  /** Calls `arrive` when the end of the stream has arrived, which takes no bandwidth. */
  carryEnd(arrive: () => void): void
  /** Drops what waits to be sent, because the stream is broken. */
  drop(): void
  /** Calls `arrive` when a reset has arrived. Nothing may be carried afterwards. */
  carryReset(arrive: () => void): void
}

/** One end of a stream within the process. */
export interface LocalEnd extends ByteStream {
  /** Fails this end, because its connection was lost. */
  break(how: string): void
  /** Calls back once when both sides have ended or the stream was reset. */
  whenOver(listener: () => void): void
}

/**
 * Creates the two ends of a stream, at `near` and `far`. `there` carries from near to far, and `back` from far to near.
 */
export function localStream(near: PeerId, far: PeerId, there: Wire, back: Wire): [LocalEnd, LocalEnd] {
  const a = new End(far, there)
  const b = new End(near, back)
  a.join(b)
  b.join(a)
  return [a, b]
}

class End implements LocalEnd {
  readonly copiesChunks = true
  readonly #peer: PeerId
  readonly #wire: Wire
  readonly #received: ReceivedBytes
  readonly #broken = new AbortController()
  #other!: End
  /** Bytes this end sent that have not arrived. */
  #underWay = 0
  #failure: Error | undefined
  #room: PromiseWithResolvers<void> | undefined
  #closed = false
  #ended = false
  #released = false
  #whenOver = () => {}

  constructor(peer: PeerId, wire: Wire) {
    this.#peer = peer
    this.#wire = wire
    this.#received = new ReceivedBytes(() => this.#other.#room?.resolve())
  }

  join(other: End): void {
    this.#other = other
  }

  get broken(): AbortSignal {
    return this.#broken.signal
  }

  async write(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    if (!(Symbol.iterator in source)) {
      for await (const chunk of source) await this.write([chunk], signal)
      return
    }
    for (const chunk of source) {
      for (let at = 0; at < chunk.byteLength; at += CHUNK_BYTES) {
        while (this.#isFull() && !this.#failure) await this.#untilRoom(signal)
        this.#requireUsable(signal)
        if (this.#closed) throw channelBroken(this.#peer, 'is closed for writing')
        this.#send(chunk.byteLength > CHUNK_BYTES ? chunk.subarray(at, at + CHUNK_BYTES) : chunk)
        while (this.#underWay > this.#wire.buffer && !this.#failure) await this.#untilRoom(signal)
        this.#requireUsable(signal)
      }
    }
  }

  read(signal: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#received.read(signal)
  }

  readEach(length: number, take: TakeChunk, signal: AbortSignal): Promise<void> {
    const takeAndFree: TakeChunk = chunk => {
      take(chunk)
      freeBytes(chunk)
    }
    return this.#received.readEach(length, takeAndFree, signal)
  }

  async close(): Promise<void> {
    if (this.#closed || this.#failure) return
    this.#closed = true
    this.#wire.carryEnd(() => this.#other.#end())
  }

  async release(): Promise<void> {
    this.#released = true
    await this.close()
    this.#other.#room?.resolve()
  }

  abort(error: Error): void {
    if (this.#failure) return
    this.#fail(error)
    this.#wire.carryReset(() => this.#other.#fail(channelBroken(this.#other.#peer, 'was reset', error)))
  }

  break(how: string): void {
    this.#fail(channelBroken(this.#peer, how))
  }

  whenOver(listener: () => void): void {
    this.#whenOver = listener
  }

  #untilRoom(signal: AbortSignal): Promise<void> {
    this.#room = Promise.withResolvers()
    return abortable(this.#room.promise, signal)
  }

  #requireUsable(signal: AbortSignal): void {
    signal.throwIfAborted()
    if (this.#failure) throw this.#failure
  }

  #isFull(): boolean {
    const unread = this.#other.#released ? 0 : this.#other.#received.length
    return this.#underWay + unread >= WINDOW_BYTES + this.#wire.buffer
  }

  #send(bytes: Uint8Array): void {
    const piece = pooledBytes(bytes.byteLength)
    copyBytes(piece, 0, bytes)
    this.#underWay += piece.byteLength
    this.#wire.carry(piece.byteLength, () => {
      this.#underWay -= piece.byteLength
      if (!this.#other.#released) this.#other.#received.push(piece)
      this.#room?.resolve()
    })
  }

  /** Records that the other side has ended its bytes. */
  #end(): void {
    this.#received.end()
    this.#ended = true
    if (!this.#other.#ended) return
    this.#whenOver()
    this.#other.#whenOver()
  }

  #fail(error: Error): void {
    if (this.#failure) return
    this.#failure = error
    this.#wire.drop()
    this.#received.fail(error)
    this.#room?.resolve()
    this.#broken.abort(error)
    this.#whenOver()
  }
}
