import type { Clock } from '../../../core/time/clock.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import { streamClock } from '../../../core/time/progress-clock.ts'
import type { Channel, Transport } from '../../../network/transport.ts'
import { Readers } from '../readers.ts'
import {
  ANSWER_TIMEOUT,
  MODEL_PROTOCOL,
  modelMessages,
  PIECE,
  type Refusal,
  transferTimeout,
  type Want,
} from './model-protocol.ts'

export interface ServeModelsComponents {
  transport: Transport
  clock: Clock
  /** Returns the model with this hash, if this peer may pass it on; `soon` while it fetches the file itself. */
  find(sha256: string): ServedFile | 'soon' | undefined
}

/** A file that joiners may have. */
export interface ServedFile {
  bytes: number
  /** Yields the bytes from `begin` to before `end`, in chunks. */
  read(begin: number, end: number): AsyncIterable<Uint8Array>
}

/** The most joiners that are served at once, since each takes bandwidth from the averaging. */
const MOST_READERS = 2

/**
 * The milliseconds in which a joiner must say what it wants first. Later it has longer, since a piece that was sent may
 * still be in the network's buffers.
 */
const WANT_MS = 5000

/** Sends models to joiners, a few joiners at a time. Memory does not depend on the size of a model. */
export async function serveModels(components: ServeModelsComponents): Promise<void> {
  const source = new ModelSource(components)
  await components.transport.handle(MODEL_PROTOCOL.id, (channel, signal) => source.answer(channel, signal))
}

class ModelSource {
  readonly #components: ServeModelsComponents
  readonly #readers: Readers

  constructor(components: ServeModelsComponents) {
    this.#components = components
    this.#readers = new Readers(components.clock)
  }

  async answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const want = await this.#receive(channel, signal)
    const model = this.#components.find(want.sha256)
    if (model === undefined) return await this.#refuse(channel, 'missing', signal)
    if (this.#readers.count >= MOST_READERS) await this.#readers.makeRoom(channel)
    if (model === 'soon' || this.#readers.count >= MOST_READERS) return await this.#refuse(channel, 'busy', signal)
    await this.#readers.serve(channel, signal, inner => this.#send(channel, model, want, inner))
  }

  /** Sends the file piece by piece, from the place that is wanted first to its end. */
  async #send(channel: Channel, model: ServedFile, first: Want, signal: AbortSignal): Promise<void> {
    for (let want = first; ; want = await this.#receive(channel, signal, transferTimeout(PIECE))) {
      const { begin, sha256 } = want
      const bytes = Math.min(PIECE, model.bytes - begin)
      if (sha256 !== first.sha256 || bytes <= 0) return await this.#refuse(channel, 'missing', signal)
      await this.#within(channel, transferTimeout(bytes), signal, async inner => {
        await modelMessages.send(channel, { type: 'piece', bytes }, inner)
        await channel.sendBulk(model.read(begin, begin + bytes), inner)
      })
      if (begin + bytes === model.bytes) break
    }
    // Waits until the joiner hangs up, which makes this reject. A stream that is closed here is reset soon, even with
    // the last piece on its way.
    await this.#receive(channel, signal, transferTimeout(PIECE)).catch(() => {})
  }

  async #receive(channel: Channel, signal: AbortSignal, ms = WANT_MS): Promise<Want> {
    return await this.#within(channel, ms, signal, inner => modelMessages.receive(channel, ['want'], inner))
  }

  async #refuse(channel: Channel, reason: Refusal['reason'], signal: AbortSignal): Promise<void> {
    await this.#within(channel, ANSWER_TIMEOUT, signal, inner =>
      modelMessages.send(channel, { type: 'refused', reason }, inner),
    )
  }

  #within<T>(channel: Channel, ms: number, signal: AbortSignal, task: (inner: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(streamClock(this.#components.clock, channel), ms, 'sending a model to a joiner', signal, task)
  }
}
