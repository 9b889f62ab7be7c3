import { MurmurError } from '../../../core/errors.ts'
import type { ParameterLayout, Shard } from '../../../core/model/layout.ts'
import { isExpert } from '../../../core/model/shard-layout.ts'
import type { ParameterHost } from '../../../core/vectors/parameters.ts'
import { addScaled, rootMeanSquare, sumOfSquares } from '../../../core/vectors/vector.ts'
import { requireFinite } from '../../../exchange/aggregation/plausible.ts'
import { receiveValues } from '../../../exchange/compression/streaming.ts'
import { accepted } from '../../../exchange/exactly-once/offer.ts'
import { request } from '../../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../../network/transport.ts'
import { LARGEST_EXPERT } from '../../transfer/expert-size.ts'
import {
  COPY_PROTOCOL,
  changeEncoding,
  copyEncoding,
  copyMessages,
  type Published,
  type Version,
} from './copy-protocol.ts'
import { ExpertSubjects } from './expert-subject.ts'

export interface CopyFetcherComponents {
  transport: Transport
  parameters: ParameterHost
  run: string
  /** The layout of the peer's whole parameter vector. */
  layout: ParameterLayout
}

/** A request for an expert's newest values (`ask`) or its newest published version (`follow`). See copy-protocol.ts. */
type Question = { type: 'ask'; after: number } | { type: 'follow'; has?: Version | undefined }

export interface Fetched {
  /** The difference that turns this peer's values into the source's. The next fetch overwrites it. */
  delta: Float32Array<SharedArrayBuffer>
  /** The training step after which the source's values were made. */
  step: number
  published?: Published | undefined
}

/** Fetches other peers' values of experts, and checks them. Fetches share buffers, so run only one at a time. */
export class CopyFetcher {
  readonly #c: CopyFetcherComponents
  readonly #experts: ExpertSubjects
  readonly #delta: Float32Array<SharedArrayBuffer>
  readonly #scratch: Float32Array<SharedArrayBuffer>
  /** The root mean square of the trunk (the parameters outside all experts), as last measured. */
  #trunkSize = 0

  constructor(components: CopyFetcherComponents) {
    this.#c = components
    this.#experts = new ExpertSubjects(components)
    const { longest } = this.#experts
    this.#delta = components.parameters.allocate(longest)
    this.#scratch = components.parameters.allocate(longest)
  }

  /**
   * Fetches one expert from a peer, without changing this peer's parameters.
   * @throws ExchangeRefused, MurmurError `MESSAGE_INVALID`, `VALUES_INVALID`
   */
  async fetch(peer: PeerId, shard: Shard, question: Question, signal: AbortSignal): Promise<Fetched> {
    const { transport, parameters } = this.#c
    const [delta, own] = [this.#delta.subarray(0, shard.length), this.#scratch.subarray(0, shard.length)]
    const follows = question.type === 'follow' && question.has !== undefined
    const bytes = (follows ? changeEncoding : copyEncoding).encodedLength(shard.length)
    const { type, step, published } = await request(
      transport.open(peer, COPY_PROTOCOL.id, signal, bytes),
      async channel => {
        await copyMessages.send(channel, { ...question, ...this.#experts.named(shard.name).subject }, signal)
        const answer = accepted(await copyMessages.receive(channel, ['copy', 'changes', 'refused'], signal))
        if (answer.type === 'copy') await receiveValues(channel, copyEncoding, delta, signal)
        else if (follows) await this.#addUp(channel, answer.count, delta, signal)
        else
          throw new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected a copy from peer ${peer}, got changes` })
        return answer
      },
    )
    await parameters.snapshot(shard.offset, own, signal)
    if (type === 'copy') addScaled(delta, own, -1)
    addScaled(own, delta, 1)
    requireFinite(own)
    await this.#requireModerate(peer, shard, rootMeanSquare(own), signal)
    return { delta, step, published }
  }

  /** Throws if an expert's values are implausibly large beside the trunk's. */
  async #requireModerate(peer: PeerId, { name }: Shard, size: number, signal: AbortSignal): Promise<void> {
    if (size > LARGEST_EXPERT * this.#trunkSize) this.#trunkSize = await this.#measureTrunk(signal)
    if (size <= LARGEST_EXPERT * this.#trunkSize) return
    throw new MurmurError({
      code: 'MESSAGE_INVALID',
      message: `Expected from peer ${peer} values of ${name} at most ${LARGEST_EXPERT} times as large as those of the trunk`,
      details: { peer, size, trunkSize: this.#trunkSize },
    })
  }

  async #measureTrunk(signal: AbortSignal): Promise<number> {
    let [squares, count] = [0, 0]
    for (const { offset, length } of this.#c.layout.shards.filter(({ name }) => !isExpert(name))) {
      for (let at = 0; at < length; at += this.#scratch.length) {
        const part = this.#scratch.subarray(0, length - at)
        await this.#c.parameters.snapshot(offset + at, part, signal)
        squares += sumOfSquares(part)
      }
      count += length
    }
    return Math.sqrt(squares / count)
  }

  /** Receives `count` changes, and writes their total into `sum`. */
  async #addUp(channel: Channel, count: number, sum: Float32Array, signal: AbortSignal): Promise<void> {
    const change = this.#scratch.subarray(0, sum.length)
    sum.fill(0)
    for (let i = 0; i < count; i++) {
      await receiveValues(channel, changeEncoding, change, signal)
      addScaled(sum, change, 1)
    }
  }
}
