import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Shard } from '../../core/model/layout.ts'
import { settings } from '../../core/settings/setting.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import type { PeerId } from '../../network/transport.ts'
import { ClippingRadius } from '../aggregation/clipping-radius.ts'
import { pairAggregation } from '../aggregation/partner-trust.ts'
import type { AveragerComponents } from '../averager.ts'
import {
  asynchronousAverager,
  type ExchangeContext,
  type ExchangeProtocol,
  type ExchangeResult,
  exchangeTimeout,
} from '../averaging/asynchronous.ts'
import { pacing, requireAuto } from '../averaging/exchange-budget.ts'
import { boundsLength } from '../compression/codec.ts'
import { codec, type NamedCodec } from '../compression/codecs.ts'
import { wireFormat } from '../compression/wire-format.ts'
import { correctReceived } from '../pairing/correct-received.ts'
import { type PartnerChoice, partnerChoice, topology } from '../topology/partner-choice.ts'
import { transferMessage } from '../transfer/protocol.ts'
import { Receiver, type Taking } from '../transfer/receiver.ts'
import { Sender, type TransferResult } from '../transfer/sender.ts'
import { algorithm } from './algorithm.ts'

const options = settings(
  {
    description: 'Stochastic gradient push: one-way shares of parameters and weight, on directed topologies too.',
    source: 'Assran et al. 2019, arXiv:1811.10792',
  },
  {
    ...pacing('Time between two shares of the same shard.'),
    // Only float32 conserves the sum.
    codec: codec('float32'),
    topology: topology(),
    aggregation: pairAggregation(),
    timeout: exchangeTimeout(),
  },
).superRefine(requireAuto)

const PUSH_SUM_PROTOCOL = declareProtocol({
  id: '/murmuration/push-sum/1.0.0',
  schemas: { message: transferMessage },
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'refused',
  isEssential: true,
})

/**
 * A peer with less weight gives none away until somebody gives it more: what it could give would hardly move anybody.
 */
const LEAST_WEIGHT = 2 ** -10

/** The number of peers that a leaving one tries to give its mass to. */
const MAX_HANDOFF_ATTEMPTS = 3

/**
 * Stochastic gradient push (Assran et al. 2019, arXiv:1811.10792), with overlap: no peer waits. Every now and
 * then a peer gives half of its mass (x, w) to an out-neighbour, who adds it to its own whenever it arrives. The trainer
 * holds z = x / w, so gradients are applied to z, and count as much as the peer weighs. What was not taken is taken back.
 */
export const pushSum = algorithm(options, init => {
  return components =>
    asynchronousAverager(components, init, context => {
      // A peer that no longer trains gives nothing, so what it got would be lost to the others until it leaves.
      const choice = partnerChoice(init.topology, { ...components, partners: shard => components.training(shard) })
      return new PushSum(components, context, { codec: wireFormat(init.codec), choice, aggregation: init.aggregation })
    })
})

interface Settings {
  codec: NamedCodec
  choice: PartnerChoice
  aggregation: 'clipping' | 'mean'
}

/** This peer's side of push-sum. It gives shares of its mass to neighbours, and takes in theirs. */
export class PushSum implements ExchangeProtocol {
  readonly answers: NonNullable<ExchangeProtocol['answers']>
  /** The push-sum weight w of each shard. */
  readonly #weights: Map<string, number>
  readonly #parameters: AveragerComponents['parameters']
  readonly #self: PeerId
  readonly #shards: readonly Shard[]
  readonly #choice: PartnerChoice
  readonly #clips: boolean
  readonly #clock: AveragerComponents['clock']
  readonly #sender: Sender
  readonly #receiver: Receiver
  readonly #step: () => number
  /** The values on their way, which are held until it is known that they were taken. */
  readonly #given: Float32Array<SharedArrayBuffer>
  /** This peer's values while something is taken in. */
  readonly #own: Float32Array<SharedArrayBuffer>
  /** Error bounds of zero, for values that are known exactly. */
  readonly #noBounds: Float32Array
  readonly #radii: ReadonlyMap<string, ClippingRadius>
  /** Values and weights change together, one change at a time. */
  readonly #changes = new Semaphore(1)

  constructor(components: AveragerComponents, context: ExchangeContext, { codec, choice, aggregation }: Settings) {
    const { parameters, shards, clock } = components
    const { timeout, longest, step, stepMs, isOverdrawn, onBytes, counters } = context
    this.#weights = new Map(shards.map(shard => [shard.name, 1]))
    this.#radii = new Map(shards.map(({ name }) => [name, new ClippingRadius()]))
    this.#self = components.transport.id
    this.#parameters = parameters
    this.#shards = shards
    this.#choice = choice
    this.#clips = aggregation === 'clipping'
    this.#clock = clock
    this.#step = step
    this.#given = parameters.allocate(longest)
    this.#own = parameters.allocate(longest)
    this.#noBounds = parameters.allocate(boundsLength(longest))
    this.#sender = new Sender(components, { protocol: PUSH_SUM_PROTOCOL.id, codec, timeout, step, onBytes })
    this.#receiver = new Receiver(components, {
      codec,
      timeout,
      longest,
      take: ({ peer, shard, values, bounds, weight }) => this.#take(shard, peer, values, bounds, weight),
      onServed: () => {
        counters.served += 1
      },
      stepMs,
      isOverdrawn,
      onBytes,
    })
    this.answers = { [PUSH_SUM_PROTOCOL.id]: (channel, signal) => this.#receiver.answer(channel, signal) }
  }

  async begin(): Promise<void> {
    for (const { name, offset, length } of this.#shards) {
      const own = this.#own.subarray(0, length)
      await this.#parameters.snapshot(offset, own)
      this.#radii.get(name)!.begin(own)
    }
  }

  /** The push-sum weight w of a shard. Together with the shard's values, it is the mass that this peer holds. */
  weight(shard: string): number {
    return this.#weights.get(shard) ?? 0
  }

  refuse(): void {
    this.#receiver.refuseOffers()
  }

  async exchange(shard: Shard, signal: AbortSignal): Promise<ExchangeResult> {
    if (this.weight(shard.name) < LEAST_WEIGHT) return { outcome: 'busy' }
    const partner = this.#choice.pick(shard.name)
    if (partner === undefined) return { outcome: 'no-partner' }
    const { outcome, staleness } = await this.#give(shard, partner, 1 / 2, signal)
    return { outcome, staleness }
  }

  /** Gives all of this peer's mass to a neighbour before it leaves. */
  async end(signal: AbortSignal): Promise<void> {
    for (const shard of this.#shards) {
      for (let attempt = 0; attempt < MAX_HANDOFF_ATTEMPTS && !signal.aborted; attempt++) {
        const partner = this.#choice.pick(shard.name)
        if (partner === undefined) break
        const { status } = await this.#give(shard, partner, 1, signal)
        if (status !== 'untaken') break
      }
    }
  }

  async #give(shard: Shard, partner: PeerId, fraction: number, signal: AbortSignal): Promise<TransferResult> {
    const values = this.#given.subarray(0, shard.length)
    let given = 0
    const fill = async () => {
      const done = await this.#changes.acquire()
      try {
        await this.#parameters.snapshot(shard.offset, values)
        const mass = give(this.weight(shard.name), fraction)
        this.#weights.set(shard.name, mass.kept)
        given = mass.given
        return { weight: given }
      } finally {
        done()
      }
    }
    const result = await this.#sender.send({ partner, shard: shard.name, values, fill }, signal)
    const { status } = result
    // A peer that cannot be reached for so long is most likely gone, with what it took. Cut short, this peer leaves too.
    if (given > 0 && status !== 'taken' && !signal.aborted) await this.#takeBack(shard, values, given)
    return result
  }

  async #takeBack(shard: Shard, values: Float32Array<SharedArrayBuffer>, given: number): Promise<void> {
    try {
      const taking = await this.#take(shard, this.#self, values, this.#noBounds, given)
      await taking.commit()
    } catch {
      // The trainer has failed, or has diverged since: there is nothing left that this could be added to.
    }
  }

  async #take(
    shard: Shard,
    peer: PeerId,
    values: Float32Array<SharedArrayBuffer>,
    bounds: Float32Array,
    given: number,
  ): Promise<Taking> {
    const done = await this.#changes.acquire()
    try {
      const own = this.#own.subarray(0, shard.length)
      const { step } = await this.#parameters.snapshot(shard.offset, own)
      const { distance, size } = await correctReceived(peer, values, own, bounds, this.#clock)
      const radius = this.#radii.get(shard.name)!
      const counts = !this.#clips || peer === this.#self ? 1 : radius.weigh(peer, distance, { values: own, size })
      return {
        abandon: done,
        commit: async () => {
          const before = this.weight(shard.name)
          const weight = counts * pull(before, given)
          radius.begin(own, values, -2 * weight)
          this.#weights.set(shard.name, before + given)
          try {
            // `values` is half of the way from the giver's to our own by now.
            const stamp = await this.#parameters.apply(shard.offset, values, -2 * weight)
            return { weight, distance, staleness: Math.max(0, stamp.step - step) }
          } finally {
            done()
          }
        },
      }
    } catch (error) {
      done()
      throw error
    }
  }
}

/**
 * Push-sum (Kempe, Dobra and Gehrke 2003) with the de-biased values in hand: instead of a sum x and its weight w a peer holds
 * z = x / w and w; a share of its mass is (share w z, share w). Giving one away changes w alone. Returns what is left and what
 * leaves when a peer gives away a fraction of its mass: their sum is the weight, exactly.
 */
export function give(weight: number, fraction: number): { kept: number; given: number } {
  const given = weight * fraction
  return { kept: weight - given, given }
}

/**
 * Share of the difference by which a peer moves toward values that come with the weight `given`:
 * (w z + v z_j) / (w + v) = z + v / (w + v) (z_j - z).
 */
export function pull(weight: number, given: number): number {
  return given / (weight + given)
}
