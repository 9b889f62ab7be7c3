import { setTimeout as delay } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import { copyBytes } from '../../core/bytes/copy-bytes.ts'
import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { type ByteStream, channelBroken } from '../byte-stream.ts'
import type { PeerId, TakeChunk } from '../transport.ts'
import { CLOSE_MS, StreamState } from './stream-state.ts'

/** Bytes that arrived and wait for the reader: more gain no speed and cost memory for each stream. */
const BUFFER_BYTES = 1024 * 1024

/** Bytes that wait while others are on their way to the operating system. One frame carries them all. */
const FRAME_BYTES = 256 * 1024

/** Bytes of a frame's length, little-endian. */
const HEADER_BYTES = 8

/** Markers that stand in place of a frame's length, and end a direction in order or with a reset. */
const END = Buffer.alloc(HEADER_BYTES)
const RESET = Buffer.alloc(HEADER_BYTES, 0xff)

/**
 * A connection survives a reset if the stream has carried at most this much, as after a refused offer. Otherwise it is
 * closed, which drops queued data.
 */
const MAX_RESET_BYTES = 64 * 1024

/**
 * A TLS connection of its own as a `ByteStream`. The bytes travel in frames: a length, then as many bytes; length 0 ends a
 * direction. A connection that closes before both ends were sent was reset: TCP and TLS alone do not tell.
 */
export class TlsStream implements ByteStream {
  readonly copiesChunks = true
  readonly #peer: PeerId
  readonly #tls: TLSSocket
  readonly #state: StreamState
  /** The next frame, and its bytes after the header. Two buffers take turns: the other one may still be on its way. */
  #frame: Buffer = Buffer.alloc(0)
  #waitingBytes = 0
  #spare: Buffer | undefined
  #writing = false
  /** The header of the frame that is being received, and how much of it has arrived. */
  readonly #header = Buffer.alloc(HEADER_BYTES)
  #headerLength = 0
  /** Bytes of that frame that have not come yet. */
  #missing = 0
  #ended = { here: false, there: false }
  readonly #reuse: () => void
  readonly #listeners = {
    data: (chunk: Buffer) => this.#onData(chunk),
    error: (error: Error) => this.#state.fail(channelBroken(this.#peer, 'was reset', error)),
    close: () => this.#onClose(),
  }

  /** @param reuse takes the connection over, paused, once both directions have ended. */
  constructor(peer: PeerId, tls: TLSSocket, reuse: () => void) {
    this.#peer = peer
    this.#tls = tls
    this.#reuse = reuse
    this.#state = new StreamState(peer, { abort: error => this.#destroy(error), onRead: () => this.#resumeIfEmpty() })
    for (const [event, listener] of Object.entries(this.#listeners)) tls.on(event, listener)
    tls.resume()
  }

  /** Whether both directions have ended. The connection is then handed on for reuse, and may belong to another stream already. */
  get #isHandedOver(): boolean {
    return this.#ended.here && this.#ended.there
  }

  get broken(): AbortSignal {
    return this.#state.broken
  }

  async write(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    for await (const chunk of source) {
      signal.throwIfAborted()
      this.#state.throwIfFailed()
      if (this.#ended.here) throw channelBroken(this.#peer, 'is closed for writing')
      if (chunk.byteLength === 0) continue
      this.#append(chunk)
      if (!this.#writing) this.#writeFrame()
      else if (this.#waitingBytes >= FRAME_BYTES) await this.#state.untilRoom(signal)
    }
    // What is not with the operating system when the stream is released has only seconds to get there.
    while (this.#tls.writableLength + this.#waitingBytes > this.#tls.writableHighWaterMark) {
      await this.#state.untilRoom(signal)
    }
  }

  read(signal: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#state.read(signal)
  }

  /**
   * Reads without a promise for each chunk. Node hands over 16 KiB at a time, and waiting for each would take longer
   * than decrypting it.
   */
  readEach(length: number, take: TakeChunk, signal: AbortSignal): Promise<void> {
    return this.#state.readEach(length, take, signal)
  }

  async close(): Promise<void> {
    if (this.#ended.here || this.#tls.destroyed) return
    if (this.#waitingBytes > 0) this.#writeFrame()
    await Promise.race([this.#end(END), delay(CLOSE_MS, undefined, { ref: false })])
  }

  async release(): Promise<void> {
    await this.close()
    this.#discard() // a reset now would overtake what the other side has not read yet
  }

  abort(error: Error): void {
    if (this.broken.aborted) return
    this.#state.fail(error)
    if (this.#isHandedOver || this.#tls.destroyed) return
    if (!this.#ended.here && this.#state.moved <= MAX_RESET_BYTES) {
      this.#waitingBytes = 0
      this.#discard()
      void this.#end(RESET)
    } else this.#tls.destroy()
  }

  #destroy(error: Error): void {
    this.#state.fail(error)
    this.#tls.destroy()
  }

  /** Ends this direction with a marker. Resolves when the operating system has it. */
  #end(marker: Buffer): Promise<unknown> {
    const sent = new Promise<unknown>(resolve => this.#tls.write(marker, resolve))
    this.#ended.here = true
    this.#state.resetWhenSilent()
    this.#finishIfEnded()
    return sent
  }

  #discard(): void {
    this.#state.release()
    this.#resumeIfEmpty()
  }

  /**
   * Copies a chunk into the next frame. Header and bytes share one buffer, because Node would first copy several into
   * another before encrypting them.
   */
  #append(chunk: Uint8Array): void {
    const at = HEADER_BYTES + this.#waitingBytes
    if (this.#frame.length < at + chunk.length) {
      const grown = Buffer.allocUnsafe(Math.max(at + chunk.length, 2 * at))
      this.#frame.copy(grown, 0, 0, at)
      this.#frame = grown
    }
    copyBytes(this.#frame, at, chunk)
    this.#waitingBytes += chunk.length
    this.#state.onSent(chunk.length)
  }

  #writeFrame(): void {
    const [frame, length] = [this.#frame, this.#waitingBytes]
    frame.writeBigUInt64LE(BigInt(length))
    this.#frame = this.#spare ?? Buffer.alloc(0)
    this.#spare = undefined
    this.#waitingBytes = 0
    this.#writing = true
    this.#tls.write(frame.subarray(0, HEADER_BYTES + length), error => {
      this.#spare = frame
      if (!error) this.#onWritten() // else the stream fails as the connection closes
    })
  }

  #onWritten(): void {
    this.#writing = false
    if (this.#waitingBytes > 0) this.#writeFrame()
    this.#state.onRoom()
  }

  /**
   * Hands the reader the pieces of frames as they come, because putting them together would take longer than it saves.
   */
  #onData(chunk: Buffer): void {
    this.#state.onArrival(chunk.length)
    let isQueued = false
    let at = 0
    while (at < chunk.length && !this.#ended.there) {
      if (this.#missing === 0) {
        at += this.#readHeader(chunk, at)
        continue
      }
      const piece = chunk.subarray(at, at + this.#missing)
      this.#missing -= piece.length
      at += piece.length
      if (this.#state.received.push(piece)) isQueued = true
    }
    if (at < chunk.length) this.#onSurplus(chunk.subarray(at))
    else if (!isQueued) freeBytes(chunk)
    if (this.#ended.there) return
    if (this.broken.aborted && this.#state.moved > MAX_RESET_BYTES) this.#tls.destroy()
    else if (this.#state.received.memory >= BUFFER_BYTES) this.#tls.pause()
  }

  /** Handles bytes after the other side's end, which can only belong to the next stream. */
  #onSurplus(bytes: Buffer): void {
    if (this.#isHandedOver) this.#tls.unshift(bytes)
    else this.#destroy(channelBroken(this.#peer, 'went on after its end'))
  }

  /** Reads what a chunk holds of a frame's header, and returns the number of bytes taken. */
  #readHeader(chunk: Buffer, at: number): number {
    const copied = chunk.copy(this.#header, this.#headerLength, at)
    this.#headerLength += copied
    if (this.#headerLength < HEADER_BYTES) return copied
    this.#headerLength = 0
    const isReset = this.#header.equals(RESET)
    this.#missing = isReset ? 0 : Number(this.#header.readBigUInt64LE())
    if (this.#missing === 0) this.#onEnd(isReset)
    return copied
  }

  #onEnd(isReset: boolean): void {
    this.#ended.there = true
    if (isReset && this.#state.moved > MAX_RESET_BYTES) this.#tls.destroy() // as the other side will
    this.#finishIfEnded()
    if (isReset) this.abort(channelBroken(this.#peer, 'was reset'))
    else this.#state.received.end()
  }

  #resumeIfEmpty(): void {
    if (!this.#isHandedOver && this.#state.received.length === 0 && this.#tls.isPaused()) this.#tls.resume()
  }

  #finishIfEnded(): void {
    if (!this.#isHandedOver) return
    this.#tls.pause()
    for (const [event, listener] of Object.entries(this.#listeners)) this.#tls.off(event, listener)
    this.#state.onClose(undefined)
    this.#reuse()
  }

  #onClose(): void {
    this.#state.onClose(channelBroken(this.#peer, 'was reset'))
  }
}
