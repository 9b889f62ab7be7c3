import { pooledBytes } from '../core/bytes/copy-bytes.ts'
import { asError, MurmurError } from '../core/errors.ts'
import { abortable } from '../core/time/deadline.ts'
import { type ByteStream, channelBroken } from './byte-stream.ts'
import { type Channel, MAX_MESSAGE_BYTES, type PeerId, type TakeChunk } from './transport.ts'

/** The longest length prefix: 65,536 takes three groups of seven bits. */
const MAX_PREFIX_BYTES = 3

/**
 * A `Channel` over any byte stream. A message is its length as an unsigned varint (as in libp2p's own protocols),
 * then its bytes; bulk bytes carry no framing.
 */
export class FramedChannel implements Channel {
  readonly peer: PeerId
  readonly address: string
  readonly #stream: ByteStream
  #unread: Uint8Array[] = []
  #unreadLength = 0
  #sent = 0
  #received = 0
  #sending = false

  constructor(peer: PeerId, address: string, stream: ByteStream) {
    this.peer = peer
    this.address = address
    this.#stream = stream
  }

  get copiesChunks(): boolean {
    return this.#stream.copiesChunks ?? false
  }

  get bytesSent(): number {
    return this.#sent
  }

  get bytesReceived(): number {
    return this.#received
  }

  async send(message: Uint8Array, signal: AbortSignal): Promise<void> {
    if (message.byteLength > MAX_MESSAGE_BYTES) {
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: `Expected a message of at most ${MAX_MESSAGE_BYTES} bytes, got ${message.byteLength}`,
        details: { bytes: message.byteLength },
      })
    }
    await this.#write([framed(message)], signal)
  }

  sendBulk(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    return this.#write(source, signal)
  }

  async receive(signal: AbortSignal): Promise<Uint8Array> {
    for (;;) {
      const prefix = this.#peekPrefix()
      if (prefix && this.#unreadLength >= prefix.bytes + prefix.length) {
        return this.#take(prefix.bytes + prefix.length).subarray(prefix.bytes)
      }
      this.#add(await this.#stream.read(signal))
    }
  }

  async *receiveBulk(length: number, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    for (let left = length; left > 0; ) {
      if (this.#unreadLength === 0) this.#add(await this.#stream.read(signal))
      const chunk = this.#unread[0]!
      const piece = this.#take(Math.min(left, chunk.byteLength))
      left -= piece.byteLength
      yield piece
    }
  }

  async receiveEach(length: number, take: TakeChunk, signal: AbortSignal): Promise<void> {
    const pulled = this.#stream.readEach ? Math.min(length, this.#unreadLength) : length
    if (pulled > 0) for await (const chunk of this.receiveBulk(pulled, signal)) take(chunk)
    if (pulled === length) return
    const end = this.#received + length - pulled
    const count: TakeChunk = chunk => {
      this.#received += chunk.byteLength
      take(chunk)
    }
    await this.#stream.readEach?.(length - pulled, count, signal)
    if (this.#received < end) throw this.#endedEarly()
  }

  async close(): Promise<void> {
    await this.#stream.close()
  }

  abort(error: Error): void {
    this.#stream.abort(error)
  }

  async #write(source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    // Interleaved writers would tear each other's frames apart: a caller's mistake, not the other side's.
    if (this.#sending) throw new Error('Expected one `send` or `sendBulk` of a channel at a time')
    this.#sending = true
    try {
      const counted = Symbol.iterator in source ? this.#counted(source) : this.#countedLater(source)
      await abortable(this.#stream.write(counted, signal), signal)
    } catch (error) {
      // Half a frame may have left: the other side could no longer make sense of what follows.
      this.#stream.abort(asError(error))
      throw error
    } finally {
      this.#sending = false
    }
  }

  /** Counts chunks that are at hand. An asynchronous generator would cost several promises for each. */
  *#counted(source: Iterable<Uint8Array>): Generator<Uint8Array> {
    for (const chunk of source) {
      this.#sent += chunk.byteLength
      yield chunk
    }
  }

  async *#countedLater(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of source) {
      this.#sent += chunk.byteLength
      yield chunk
    }
  }

  #add(chunk: Uint8Array | undefined): void {
    if (!chunk) throw this.#endedEarly()
    this.#unread.push(chunk)
    this.#unreadLength += chunk.byteLength
    this.#received += chunk.byteLength
  }

  #endedEarly(): MurmurError {
    return channelBroken(this.peer, 'ended before everything had arrived')
  }

  /** The next message's length, if its prefix has arrived. */
  #peekPrefix(): { length: number; bytes: number } | undefined {
    let length = 0
    let bytes = 0
    for (const chunk of this.#unread) {
      for (const byte of chunk) {
        length |= (byte & 0x7f) << (7 * bytes)
        bytes += 1
        const last = byte < 0x80
        if (length > MAX_MESSAGE_BYTES || (!last && bytes === MAX_PREFIX_BYTES)) throw this.#refuse()
        if (last) return { length, bytes }
      }
    }
    return undefined
  }

  /** Resets the stream after an invalid prefix, because there is no way to find the next message. */
  #refuse(): MurmurError {
    const error = new MurmurError({
      code: 'MESSAGE_INVALID',
      message: `Expected a message of at most ${MAX_MESSAGE_BYTES} bytes from peer ${this.peer}, got a longer one`,
      details: { peer: this.peer },
    })
    this.#stream.abort(error)
    return error
  }

  /** Removes exactly `length` bytes, which must be there; copies only across a chunk's border. */
  #take(length: number): Uint8Array {
    this.#unreadLength -= length
    const first = this.#unread[0]
    if (first && first.byteLength > length) {
      this.#unread[0] = first.subarray(length)
      return first.subarray(0, length)
    }
    if (first && first.byteLength === length) return this.#unread.shift()!
    const out = new Uint8Array(length)
    for (let filled = 0; filled < length; ) {
      const chunk = this.#unread[0]!
      const piece = chunk.subarray(0, length - filled)
      out.set(piece, filled)
      filled += piece.byteLength
      if (piece.byteLength === chunk.byteLength) this.#unread.shift()
      else this.#unread[0] = chunk.subarray(piece.byteLength)
    }
    return out
  }
}

function framed(message: Uint8Array): Uint8Array {
  const prefix: number[] = []
  let rest = message.byteLength
  for (; rest >= 0x80; rest >>>= 7) prefix.push((rest & 0x7f) | 0x80)
  prefix.push(rest)
  const frame = pooledBytes(prefix.length + message.byteLength)
  frame.set(prefix)
  frame.set(message, prefix.length)
  return frame
}
