import type { Shard } from '../../core/model/layout.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { boundsLength, type Codec, type Encoding } from '../compression/codec.ts'
import type { NamedCodec } from '../compression/codecs.ts'
import type { FormatOfMessage } from '../compression/compressor.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import {
  IncomingExchanges,
  type IncomingExchangesInit,
  type PartnersTurn,
  refuse,
} from '../exactly-once/incoming-exchanges.ts'
import type { Refusal } from '../exactly-once/offer.ts'
import { ExchangeRefused, type ExchangeReport, failureOf } from '../failure.ts'
import { receiveMessage, sendMessage, type Taken, type TransferOffer } from './protocol.ts'

/** Values that arrived and are not taken yet. */
export interface Arrival {
  peer: PeerId
  shard: Shard
  /** The decoded values, which the taker may overwrite. */
  values: Float32Array<SharedArrayBuffer>
  /** The bounds on the values' coding errors. */
  bounds: Float32Array
  weight: number
  /** Local steps that the sender had finished. */
  step: number
}

/** Values that are about to be taken. Exactly one of `commit` and `abandon` is called, once. */
export interface Taking {
  /** Takes all of the values; `inReturn` is sent back. It begins at once and cannot be undone. */
  commit(): Promise<ExchangeReport & { inReturn?: Float32Array }>
  abandon(): void
}

export interface ReceiverInit extends IncomingExchangesInit {
  /** The number of values in the longest shard. */
  longest: number
  /** The run's codec, which is the same at all peers. */
  codec: NamedCodec
  /** How the values of a transfer are encoded, by its id. @default all of them in `codec` */
  formatOf?: FormatOfMessage | undefined
  /** Why an offer is refused, if it is. */
  refuses?(shard: string): Refusal | undefined
  /**
   * Checks values that have arrived, and prepares to take them.
   * @throws MurmurError `VALUES_INVALID`, `MESSAGE_INVALID` for values that cannot be taken
   */
  take(arrival: Arrival): Promise<Taking>
  onServed(): void
}

/** Takes the values of transfers, one transfer at a time. */
export class Receiver {
  readonly #components: AveragerComponents
  readonly #init: ReceiverInit
  readonly #incoming: IncomingExchanges<Taken>
  /** The transfer whose values are arriving; void once its sender asked and got the answer `untaken`. */
  #underway: { peer: PeerId; id: string; void: boolean } | undefined
  readonly #values: Float32Array<SharedArrayBuffer>
  readonly #bounds: Float32Array

  constructor(components: AveragerComponents, init: ReceiverInit) {
    this.#components = components
    this.#init = init
    this.#incoming = new IncomingExchanges(components, init)
    this.#values = components.parameters.allocate(init.longest)
    this.#bounds = components.parameters.allocate(boundsLength(init.longest))
  }

  /** Accepts nothing new, but answers what became of earlier transfers. */
  refuseOffers(): void {
    this.#incoming.refuseOffers()
  }

  /** Answers one stream; failures end it and are recorded, nothing is thrown. */
  async answer(stream: Channel, signal: AbortSignal): Promise<void> {
    await this.#incoming.onStream(stream, signal, async (channel, inner) => {
      const first = await receiveMessage(channel, ['offer', 'ask'], inner)
      if (first.type === 'ask') return await this.#answerQuestion(channel, first.id, inner)
      const accepted = this.#accept(first)
      await this.#incoming.answerOffer(channel, first, accepted, inner, (subject, report, part) =>
        this.#receive(channel, first, subject, { report, part }, inner),
      )
    })
  }

  async #answerQuestion(channel: Channel, id: string, signal: AbortSignal): Promise<void> {
    const taken = this.#incoming.decisions.find(channel.peer, id)
    const underway = this.#underway
    if (!taken && underway?.peer === channel.peer && underway.id === id) underway.void = true
    await sendMessage(channel, taken ? await taken : { type: 'untaken' }, signal)
  }

  #accept(offer: TransferOffer): Subject | Refusal {
    const shard = this.#components.shards.find(({ name }) => name === offer.shard)
    const format = this.#init.formatOf?.(offer.id)
    const { name, encoding: codec } = this.#init.codec
    if (shard?.length !== offer.length || format?.name !== offer.format || offer.codec !== name) return 'mismatch'
    return this.#init.refuses?.(shard.name) ?? { shard, encoding: format?.encoding ?? codec, codec }
  }

  async #receive(
    channel: Channel,
    offer: TransferOffer,
    subject: Subject,
    { report, part }: { report: ExchangeReport; part: PartnersTurn },
    signal: AbortSignal,
  ): Promise<void> {
    const { peer } = channel
    const underway = { peer, id: offer.id, void: false }
    this.#underway = underway
    part.begins()
    try {
      const taking = await this.#fetch(channel, offer, subject, signal)
      if (underway.void || signal.aborted) {
        taking.abandon()
        throw new ExchangeRefused('timed-out')
      }
      const committed = taking.commit()
      const taken = committed.then(({ weight, distance }): Taken => ({ type: 'taken', weight, distance }))
      this.#incoming.decisions.remember(peer, offer.id, taken)
      const { inReturn, ...rest } = await committed
      Object.assign(report, rest)
      this.#init.onServed()
      // An answer that is lost is asked for again on a new stream, so without values in return a failure to send is
      // ignored.
      const answered = sendMessage(channel, await taken, signal)
      if (inReturn) {
        await answered
        await sendValues(channel, subject.codec, inReturn, this.#components.clock, signal)
      } else await answered.catch(() => {})
    } finally {
      this.#underway = undefined
    }
  }

  async #fetch(
    channel: Channel,
    { step }: TransferOffer,
    { shard, encoding }: Subject,
    signal: AbortSignal,
  ): Promise<Taking> {
    const { peer } = channel
    const values = this.#values.subarray(0, shard.length)
    try {
      const { weight } = await receiveMessage(channel, ['values'], signal)
      await receiveValues(channel, encoding, values, signal, this.#bounds)
      return await this.#init.take({ peer, shard, values, bounds: this.#bounds, weight, step })
    } catch (error) {
      const reason = failureOf(error)
      if (reason === 'not-finite' || reason === 'invalid') return await refuse(channel, reason, signal)
      throw error
    }
  }
}

interface Subject {
  shard: Shard
  /** The encoding of the values that arrive. */
  encoding: Encoding
  /** The codec of what is sent in return. */
  codec: Codec
}
