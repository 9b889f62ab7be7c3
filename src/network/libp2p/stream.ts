import type { Connection, Stream, StreamCloseEvent, StreamMessageEvent } from '@libp2p/interface'
import { pipe } from 'it-pipe'
import { systemClock } from '../../core/time/clock.ts'
import { type ByteStream, channelBroken } from '../byte-stream.ts'
import { FramedChannel } from '../framed-channel.ts'
import type { Channel, PeerId } from '../transport.ts'
import { sendWindowOf } from './muxer.ts'
import { type SendWindow, UNPACED_BYTES } from './send-window.ts'
import { CLOSE_MS, StreamState } from './stream-state.ts'

/** Bytes handed to libp2p at a time: smaller chunks cost throughput, larger ones defeat the bound on what is queued. */
const CHUNK_BYTES = 64 * 1024

/**
 * Unread bytes at which the remote is asked to wait. One yamux window may still arrive after that, and one more when
 * reading resumes: the most that is ever buffered for a stream is this and two windows.
 */
const PAUSE_BYTES = 1024 * 1024

/** A libp2p 3 stream as a `ByteStream`: the stream itself neither waits when sending nor holds back when receiving. */
export function libp2pByteStream(peer: PeerId, stream: Stream): ByteStream {
  const bytes = new Libp2pByteStream(peer, stream)
  bytes.attach()
  return bytes
}

/** Opens a channel on this very connection, whereas `Transport.open` chooses a peer's best one. */
export async function openChannel(connection: Connection, protocol: string, signal: AbortSignal): Promise<Channel> {
  return channelOver(connection, await connection.newStream(protocol, { signal, runOnLimitedConnection: true }))
}

export function channelOver(connection: Connection, stream: Stream): Channel {
  const peer = String(connection.remotePeer)
  return new FramedChannel(peer, String(connection.remoteAddr), libp2pByteStream(peer, stream))
}

class Libp2pByteStream implements ByteStream {
  readonly #peer: PeerId
  readonly #stream: Stream
  readonly #state: StreamState
  #resuming = false

  constructor(peer: PeerId, stream: Stream) {
    this.#peer = peer
    this.#stream = stream
    this.#state = new StreamState(peer, { abort: error => this.abort(error), onRead: () => this.#resumeIfEmpty() })
  }

  get broken(): AbortSignal {
    return this.#state.broken
  }

  attach(): void {
    const stream = this.#stream
    stream.addEventListener('drain', () => this.#state.onRoom())
    stream.addEventListener('close', event => this.#onClose(event))
    stream.addEventListener('end', () => this.#endIfDone())
    stream.addEventListener('message', event => this.#onMessage(event))
    this.#endIfDone()
    // Events before the listeners were there are not repeated.
    if (this.#isReset()) this.#state.fail(channelBroken(this.#peer, 'was reset'))
  }

  /** Cuts the caller's chunks to a bounded size, and sends each when there is room. */
  async write(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    await pipe(source, boundedChunks, chunks => this.#sendAll(chunks, signal))
  }

  read(signal: AbortSignal): Promise<Uint8Array | undefined> {
    return this.#state.read(signal)
  }

  async close(): Promise<void> {
    try {
      await this.#stream.close({ signal: AbortSignal.timeout(CLOSE_MS) })
    } catch (error) {
      this.abort(channelBroken(this.#peer, 'could not be closed', error)) // otherwise it would stay open
    }
    if (this.#stream.status === 'open' || this.#stream.status === 'closing') this.#state.resetWhenSilent()
  }

  async release(): Promise<void> {
    await this.close()
    // A reset now would overtake what the other side has not read yet: let it run dry for a while.
    this.#state.release()
    if (this.#stream.readStatus === 'paused') this.#stream.resume()
  }

  abort(error: Error): void {
    this.#state.fail(error)
    this.#stream.abort(error)
  }

  async #sendAll(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const window = sendWindowOf(this.#stream)
    let written = 0
    for await (const chunk of chunks) {
      written += chunk.length
      if (window && written > UNPACED_BYTES) await this.#sendPaced(chunk, window, signal)
      else await this.#send(chunk, signal)
    }
  }

  async #sendPaced(chunk: Uint8Array, window: SendWindow, signal: AbortSignal): Promise<void> {
    const onRoom = () => this.#state.onRoom()
    for (let at = 0; at < chunk.length; ) {
      const piece = chunk.subarray(at, at + window.room(onRoom))
      at += piece.length
      if (piece.length === 0) await this.#state.untilRoom(signal)
      else {
        await this.#send(piece, signal)
        window.onSent(piece.length) // only now, so that a stream whose reader has paused holds none of the window
      }
    }
  }

  async #send(chunk: Uint8Array, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    this.#state.throwIfFailed()
    if (this.#stream.writeStatus !== 'writable') throw channelBroken(this.#peer, 'is closed for writing')
    this.#state.onSent(chunk.length)
    if (!this.#stream.send(chunk)) await this.#untilRoom(signal)
  }

  /**
   * Waits until the stream has sent all that it buffers. `stream.onDrain()` never waits a second time, and one drain
   * does not mean that everything has left.
   */
  async #untilRoom(signal: AbortSignal): Promise<void> {
    do {
      await this.#state.untilRoom(signal)
    } while (this.#stream.writableNeedsDrain || this.#stream.writeBufferLength > 0)
    await systemClock.turn() // without it, two fast ends starve every other stream of the process
  }

  #onMessage(event: StreamMessageEvent): void {
    this.#state.onArrival(event.data.byteLength)
    if (event.data instanceof Uint8Array) this.#state.received.push(event.data)
    else for (const chunk of event.data) this.#state.received.push(chunk)
    this.#endIfDone()
    if (!this.#resuming) this.#pauseIfFull()
  }

  #pauseIfFull(): void {
    const open = this.#stream.readStatus === 'readable' && this.#stream.remoteWriteStatus !== 'closed'
    if (open && this.#state.received.memory >= PAUSE_BYTES) this.#stream.pause()
  }

  /**
   * Resumes a paused stream once all has been read. `resume` first delivers what waits and then opens the window, so no
   * pause may come in between: the window would open while the stream counts as paused, and the remote could send
   * without bound.
   */
  #resumeIfEmpty(): void {
    if (this.#stream.readStatus !== 'paused' || this.#state.received.length > 0) return
    this.#resuming = true
    this.#stream.resume()
    this.#resuming = false
    this.#pauseIfFull()
  }

  /**
   * Ends the received bytes if the stream has really ended. Its event is not enough: during the negotiation of the
   * protocol, the end may be reported while the last bytes are still held back. A reset also "ends" the stream, right
   * before it is reported as such.
   */
  #endIfDone(): void {
    const { readableEnded, readBufferLength } = this.#stream
    if (readableEnded && readBufferLength === 0 && !this.#isReset()) this.#state.received.end()
  }

  #isReset(): boolean {
    return this.#stream.status === 'aborted' || this.#stream.status === 'reset'
  }

  #onClose({ error }: StreamCloseEvent): void {
    this.#state.onClose(error && channelBroken(this.#peer, 'was reset', error))
  }
}

async function* boundedChunks(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of source) {
    for (let at = 0; at < chunk.byteLength; at += CHUNK_BYTES) yield chunk.subarray(at, at + CHUNK_BYTES)
  }
}
