import type { FileHandle } from 'node:fs/promises'
import type { Writable } from 'node:stream'
import * as z from 'zod'
import { copyBytes } from '../bytes/copy-bytes.ts'
import { rawBytes } from '../bytes/raw-bytes.ts'
import { MurmurError } from '../errors.ts'
import { Semaphore } from '../time/semaphore.ts'
import { copyShared } from './shared-memory.ts'

const MAX_JSON_BYTES = 16 * 1024 * 1024

/** The fewest bytes that go through shared memory. Fewer cross the stream just as fast. */
const LEAST_SHARED = 2 ** 16

const sharingSchema = z.object({ shared: z.int().min(0).optional() })

/** The process at the other end of the frames. */
export interface Counterpart {
  /** What errors call it, at the start of a sentence. */
  name: string
  output: Writable
  /** The bytes that arrive. Each chunk is used up before the next is asked for, so they may share a buffer. */
  chunks: AsyncIterator<Uint8Array>
  /** Returns the error to throw when no more bytes arrive. */
  ended(): MurmurError | Promise<MurmurError>
}

/** Returns the arrays that a message's payload of so many bytes is read into, in turn, so that it is copied only once. */
export type Room<Message> = (message: Message, bytes: number) => readonly ArrayBufferView[]

/**
 * Sends and receives the messages between murmur and a process on the same machine: a training program, or the PyTorch
 * backend's worker. python/src/murmur_mesh/_base/frames.py is the other end.
 *
 * A frame is two little-endian uint32 lengths, then JSON of the first length, then a payload of the second. A request
 * with `shared` has that many bytes of payload at the start of the shared memory instead, and lends the memory to the
 * other process until the reply, which may use it likewise.
 */
export class Frames<Sent extends object = object> {
  /** The other process's shared memory, which copies a payload once, where a stream copies it three times. */
  memory: FileHandle | undefined
  readonly #other: Counterpart
  readonly #lending = new Semaphore(1)
  #lent: FileHandle | undefined
  #rest: Uint8Array = new Uint8Array()

  constructor(other: Counterpart) {
    this.#other = other
    other.output.on('error', () => {}) // `receive` reports that the process has gone
  }

  /** Sends one frame. @param payload bytes that must stay unchanged until the other process has replied */
  send(message: Sent, payload?: ArrayBufferView): void {
    const json = Buffer.from(JSON.stringify(message))
    const lengths = Uint32Array.of(json.length, payload?.byteLength ?? 0)
    this.#other.output.write(Buffer.concat([rawBytes(lengths), json]))
    if (payload?.byteLength) this.#other.output.write(rawBytes(payload))
  }

  /**
   * Sends a request, through shared memory if its payload or that of its reply is long. One request at a time has the
   * memory.
   * @param replyBytes the expected length of the reply's payload, or Infinity if that is not known
   * @param reply called when the request is sent; resolves when `receive` has returned its reply
   */
  async ask<Reply>(
    request: Sent,
    { payload, replyBytes }: { payload?: ArrayBufferView | undefined; replyBytes: number },
    reply: () => Promise<Reply>,
  ): Promise<Reply> {
    const shared = payload?.byteLength ?? 0
    const { memory } = this
    if (!memory || Math.max(shared, replyBytes) < LEAST_SHARED) {
      this.send(request, payload)
      return await reply()
    }
    return await this.#lending.run(async () => {
      if (payload) this.#copy(memory, 'write', payload, 0)
      this.#lent = memory
      this.send({ ...request, shared })
      return await reply().finally(() => {
        this.#lent = undefined
      })
    })
  }

  /** Whether sent bytes are waiting because the other process does not read, as when it is suspended. */
  get isBackedUp(): boolean {
    return this.#other.output.writableLength > 0
  }

  /**
   * Waits for the next frame, and returns its message.
   * @throws MurmurError `MESSAGE_INVALID`, also if the payload does not fill its room exactly, or the error of `ended`
   */
  async receive<Message>(schema: z.ZodType<Message>, room?: Room<Message>): Promise<Message> {
    const [jsonBytes = 0, streamed = 0] = await this.#fill(new Uint32Array(2))
    if (jsonBytes > MAX_JSON_BYTES) throw this.#invalid(`${jsonBytes} bytes of JSON, over ${MAX_JSON_BYTES}`)
    const json = this.#parseJson(await this.#fill(Buffer.alloc(jsonBytes)))
    const [message, { shared }] = [this.parse(schema, json), this.parse(sharingSchema, json)]
    const memory = shared ? this.#lent : undefined
    if (shared && (!memory || streamed > 0)) throw this.#invalid('a payload in memory that was not its to use')
    const bytes = shared || streamed
    const parts = room?.(message, bytes) ?? []
    const expected = parts.reduce((sum, part) => sum + part.byteLength, 0)
    if (bytes !== expected) throw this.#invalid(`${bytes} bytes of payload instead of ${expected}`)
    let position = 0
    for (const part of parts) {
      if (memory) this.#copy(memory, 'read', part, position)
      else await this.#fill(part)
      position += part.byteLength
    }
    return message
  }

  /** Checks a message of the other process against a schema. @throws MurmurError `MESSAGE_INVALID` */
  parse<Message>(schema: z.ZodType<Message>, value: unknown): Message {
    const result = schema.safeParse(value)
    if (result.success) return result.data
    throw this.#invalid(`an invalid message: ${z.prettifyError(result.error)}`)
  }

  async #fill<View extends ArrayBufferView>(into: View): Promise<View> {
    const bytes = rawBytes(into)
    for (let filled = 0; filled < bytes.length; ) {
      if (this.#rest.length === 0) {
        // A read error means the same as the end of the stream: the process has gone.
        const next = await this.#other.chunks.next().catch(() => undefined)
        if (!next || next.done) throw await this.#other.ended()
        this.#rest = next.value
      }
      const part = this.#rest.subarray(0, bytes.length - filled)
      copyBytes(bytes, filled, part)
      filled += part.length
      this.#rest = this.#rest.subarray(part.length)
    }
    return into
  }

  #copy(memory: FileHandle, way: 'read' | 'write', part: ArrayBufferView, position: number): void {
    if (!copyShared(memory, way, rawBytes(part), position)) throw this.#invalid('shared memory that is too short')
  }

  #parseJson(bytes: Buffer): unknown {
    try {
      return JSON.parse(bytes.toString())
    } catch {
      throw this.#invalid('a message that is not JSON')
    }
  }

  #invalid(what: string): MurmurError {
    return new MurmurError({ code: 'MESSAGE_INVALID', message: `${this.#other.name} sent ${what}` })
  }
}
