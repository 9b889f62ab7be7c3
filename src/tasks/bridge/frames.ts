import type { Duplex } from 'node:stream'
import * as z from 'zod'
import { copyBytes } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import type { PeerMessage } from './protocol.ts'

const PREFIX_BYTES = 8
const MAX_JSON_BYTES = 16 * 1024 * 1024

/**
 * Sends and receives the messages between a peer and the training program that started it, the client. A frame is two
 * little-endian uint32 lengths, then JSON of the first length, then float32 values of the second.
 */
export class Frames {
  readonly #socket: Duplex
  readonly #chunks: AsyncIterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array()

  /**
   * @param chunks the bytes that arrive. Each chunk is used up before the next is asked for, so they may share a
   * buffer.
   */
  constructor(socket: Duplex, chunks: AsyncIterator<Uint8Array> = socket[Symbol.asyncIterator]()) {
    this.#socket = socket
    this.#chunks = chunks
    socket.on('error', () => {}) // `receive` reports a broken socket
  }

  /** Sends one frame. @param values the frame's values, which must stay unchanged until the client has replied */
  send(message: PeerMessage, values?: Float32Array): void {
    const frame = Buffer.concat([Buffer.alloc(PREFIX_BYTES), Buffer.from(JSON.stringify(message))])
    frame.writeUInt32LE(frame.length - PREFIX_BYTES, 0)
    frame.writeUInt32LE(values?.byteLength ?? 0, 4)
    this.#socket.write(frame)
    if (values) this.#socket.write(rawBytes(values))
  }

  /** Whether sent bytes are waiting because the client does not read, as when it is suspended. */
  get isBackedUp(): boolean {
    return this.#socket.writableLength > 0
  }

  /**
   * Waits for the next frame, and returns its message.
   * @param target returns the array that a message's values are read into, so that they are copied only once
   * @throws MurmurError `MESSAGE_INVALID`, `TRAINER_FAILED` if the client has gone
   */
  async receive<T>(schema: z.ZodType<T>, target?: (message: T) => Float32Array | undefined): Promise<T> {
    const prefix = await this.#fill(Buffer.alloc(PREFIX_BYTES))
    const jsonBytes = prefix.readUInt32LE(0)
    const valueBytes = prefix.readUInt32LE(4)
    if (jsonBytes > MAX_JSON_BYTES) throw invalid(`${jsonBytes} bytes of JSON, over ${MAX_JSON_BYTES}`)
    const message = parseMessage(schema, parseJson(await this.#fill(Buffer.alloc(jsonBytes))))
    const values = target?.(message) ?? new Float32Array()
    if (valueBytes !== values.byteLength) throw invalid(`${valueBytes} bytes of values instead of ${values.byteLength}`)
    await this.#fill(rawBytes(values))
    return message
  }

  async #fill<T extends Uint8Array>(into: T): Promise<T> {
    for (let filled = 0; filled < into.length; ) {
      if (this.#rest.length === 0) {
        // A read error means the same as the end of the stream: the client has gone.
        const next = await this.#chunks.next().catch(() => undefined)
        if (!next || next.done)
          throw new MurmurError({ code: 'TRAINER_FAILED', message: 'The training program has ended' })
        this.#rest = next.value
      }
      const part = this.#rest.subarray(0, into.length - filled)
      copyBytes(into, filled, part)
      filled += part.length
      this.#rest = this.#rest.subarray(part.length)
    }
    return into
  }
}

/** Checks a client's message against a schema. @throws MurmurError `MESSAGE_INVALID` */
export function parseMessage<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value)
  if (result.success) return result.data
  throw invalid(`an invalid message: ${z.prettifyError(result.error)}`)
}

function parseJson(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString())
  } catch {
    throw invalid('a message that is not JSON')
  }
}

function invalid(what: string): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `The training program sent ${what}` })
}
