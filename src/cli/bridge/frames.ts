import type { Duplex } from 'node:stream'
import * as z from 'zod'
import { copyBytes } from '../../core/copy-bytes.ts'
import { MurmurError } from '../../core/errors.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import type { PeerMessage } from './protocol.ts'

const PREFIX_BYTES = 8
const MAX_JSON_BYTES = 16 * 1024 * 1024

/** Frames of two little-endian uint32 lengths, JSON of the first length, and float32 values of the second. */
export class Frames {
  readonly #socket: Duplex
  readonly #chunks: AsyncIterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array()

  /** @param chunks what arrives; each is used up before the next is asked for */
  constructor(socket: Duplex, chunks: AsyncIterator<Uint8Array> = socket[Symbol.asyncIterator]()) {
    this.#socket = socket
    this.#chunks = chunks
    socket.on('error', () => {}) // the reader reports it
  }

  /** @param values must stay unchanged until the client has replied */
  send(message: PeerMessage, values?: Float32Array): void {
    const frame = Buffer.concat([Buffer.alloc(PREFIX_BYTES), Buffer.from(JSON.stringify(message))])
    frame.writeUInt32LE(frame.length - PREFIX_BYTES, 0)
    frame.writeUInt32LE(values?.byteLength ?? 0, 4)
    this.#socket.write(frame)
    if (values) this.#socket.write(rawBytes(values))
  }

  /** True while the client does not read, as when it is suspended. */
  get isBackedUp(): boolean {
    return this.#socket.writableLength > 0
  }

  /**
   * @param target where a message's values go, so that they are copied once
   * @throws MurmurError `MESSAGE_INVALID`, `TRAINER_FAILED` if the client has gone
   */
  async receive<T>(schema: z.ZodType<T>, target?: (message: T) => Float32Array | undefined): Promise<T> {
    const prefix = await this.#fill(Buffer.alloc(PREFIX_BYTES))
    const [jsonBytes, valueBytes] = [prefix.readUInt32LE(0), prefix.readUInt32LE(4)]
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

/** @throws MurmurError `MESSAGE_INVALID` */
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
