import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import type { Shard } from '../../core/layout.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { ALL_PEERS } from '../../core/telemetry.ts'
import { pairAggregation } from '../aggregation/partner-trust.ts'
import { staleness, stalenessPolicy } from '../aggregation/staleness.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import { exchangeEvent } from '../exchange-event.ts'
import { failureOf } from '../failure.ts'
import { algorithm } from './algorithm.ts'
import {
  asynchronousAverager,
  type ExchangeContext,
  type ExchangeProtocol,
  type ExchangeResult,
} from './asynchronous.ts'
import { MAX_FRAGMENT_VALUES } from './fragment-message.ts'
import type { MixingSettings } from './fragment-mixer.ts'
import { FragmentPublisher } from './fragment-publisher.ts'
import { FragmentReceiver } from './fragment-receiver.ts'
import { secondMoment } from './second-moment.ts'

const options = settings(
  { description: 'Slices of shards in int8, published to all peers by gossipsub; each receiver moves towards them.' },
  {
    every: z
      .union([z.literal('auto'), count(1_000_000_000)])
      .default(5)
      .register(keyDocumentation, {
        description:
          'Time between two fragments of the same shard. A new run gets `auto`: whole shards, as often as CPU and bandwidth allow.',
        unit: 'local steps',
      }),
    length: count(MAX_FRAGMENT_VALUES).default(32_768).register(keyDocumentation, {
      description: 'Maximum number of values in a fragment.',
      unit: 'values',
    }),
    weight: z.number().gt(0).max(1).default(0.25).register(keyDocumentation, {
      description: 'How far a fresh fragment moves its receivers; not tuned.',
      unit: 'share of the distance',
    }),
    aggregation: pairAggregation(),
    staleness: staleness(),
    secondMoment: secondMoment(),
  },
)

/** Seconds that publishing may take: gossipsub hands a message on at once or not at all. */
const PUBLISH_SECONDS = 15

/**
 * Gossipsub fragments: a peer publishes slices of a shard to all peers that host it, in int8, and each receiver
 * moves toward them, x <- x + w (theirs - x), with less weight the staler it is. No peer answers, so the sum over
 * the swarm is not preserved: the mean wanders, by as much as the peers differ. Gossipsub floods, so the bytes a peer
 * receives grow with the number of peers.
 */
export const fragments = algorithm(options, ({ every, length, weight, aggregation, staleness }) => {
  const policy = stalenessPolicy(staleness)
  return components =>
    asynchronousAverager(
      components,
      { every, timeout: PUBLISH_SECONDS },
      context => new Fragments(components, context, { length, weight, aggregation, policy }),
    )
})

interface Settings extends MixingSettings {
  length: number
}

class Fragments implements ExchangeProtocol {
  readonly #components: AveragerComponents
  readonly #context: ExchangeContext
  readonly #publisher: FragmentPublisher
  readonly #receiver: FragmentReceiver
  readonly #refused = new AbortController()
  #published = 0

  constructor(components: AveragerComponents, context: ExchangeContext, settings: Settings) {
    this.#components = components
    this.#context = context
    this.#publisher = new FragmentPublisher(components, context, settings.length)
    this.#receiver = new FragmentReceiver(components, context, settings)
  }

  async begin(): Promise<void> {
    await this.#publisher.begin()
    await this.#receiver.begin()
  }

  /** Nobody depends on the rest of a shard, so that is not sent. */
  refuse(): void {
    this.#refused.abort(new MurmurError({ code: 'CANCELLED', message: 'this peer is stopping' }))
    this.#receiver.refuse()
  }

  end(): Promise<void> {
    return this.#receiver.end()
  }

  async exchange(shard: Shard): Promise<ExchangeResult> {
    const { partners, clock, telemetry, transport, processorTime } = this.#components
    const peers = partners(shard.name).length + 1
    if (peers === 1) return { outcome: 'no-partner' }
    const threadMs = (): number => processorTime?.().thread ?? 0
    const before = { ms: clock.now(), bytes: this.#publisher.bytes, threadMs: threadMs() }
    let outcome: ExchangeOutcome = 'ok'
    let travelMs = 0
    try {
      if (this.#context.isPaced) travelMs = await this.#publisher.publishShard(shard, this.#refused.signal)
      else await this.#publisher.publishSlice(shard)
      this.#receiver.onPublished(shard)
    } catch (error) {
      outcome = failureOf(error)
    }
    const bytesSent = this.#publisher.bytes - before.bytes
    // Every peer's shard costs as much again. Charging those as they arrive would keep a slow peer from ever publishing.
    const throughput = travelMs > 0 ? bytesSent / (peers * travelMs) : undefined
    this.#context.onBytes({
      bytesSent,
      bytesReceived: 0,
      throughput,
      processorMs: peers * (threadMs() - before.threadMs),
    })
    const sent = { role: 'initiator', partner: ALL_PEERS, id: `${transport.id}-${this.#published++}` } as const
    telemetry.record(exchangeEvent({ ...sent, shard: shard.name, outcome, bytesSent, ms: clock.now() - before.ms }))
    return { outcome }
  }
}
