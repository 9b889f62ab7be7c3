import * as z from 'zod'
import type { Shard } from '../../core/layout.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { ALL_PEERS } from '../../core/telemetry.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { pairAggregation } from '../aggregation/partner-trust.ts'
import { staleness, stalenessPolicy } from '../aggregation/staleness.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import { exchangeEvent } from '../exchange-event.ts'
import { failureOf } from '../failure.ts'
import { algorithm } from './algorithm.ts'
import { Arrivals } from './arrivals.ts'
import {
  asynchronousAverager,
  type ExchangeContext,
  type ExchangeProtocol,
  type ExchangeResult,
} from './asynchronous.ts'
import { every } from './due-shards.ts'
import { decodeFragment, encodeFragment, fragmentTopic, MAX_FRAGMENT_VALUES } from './fragment-message.ts'
import { type Arrived, FragmentMixer, type Mixed, type MixingSettings } from './fragment-mixer.ts'

const options = settings(
  { description: 'Slices of shards in int8, published to all peers by gossipsub; each receiver moves towards them.' },
  {
    every: every(5, 'Time between two fragments of the same shard.'),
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
  },
)

/** Seconds that publishing may take: gossipsub hands a message on at once or not at all. */
const PUBLISH_SECONDS = 15

/** What may wait to be mixed, 1.5 MB at most and 12 MB while it is mixed, and what one sender may add to it. */
const ARRIVALS = { capacity: 24, burst: 8, rate: 20 }

/**
 * Gossipsub fragments: every few steps a peer publishes a slice of a shard to all peers that host it, in int8, and each receiver
 * moves toward it, x <- x + w (theirs - x), with less weight the staler it is. No peer answers, so the sum over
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
  readonly #settings: Settings
  readonly #arrivals: Arrivals<Arrived>
  readonly #mixer: FragmentMixer
  /** Where each shard's next fragment begins. */
  readonly #next = new Map<string, number>()
  readonly #outgoing: Float32Array<SharedArrayBuffer>
  #published = 0
  #mixing: Promise<void> | undefined
  #refusing = false

  constructor(components: AveragerComponents, context: ExchangeContext, settings: Settings) {
    const { parameters, clock } = components
    this.#components = components
    this.#context = context
    this.#settings = settings
    this.#arrivals = new Arrivals(clock, ARRIVALS)
    this.#mixer = new FragmentMixer(components, settings, context.longest)
    this.#outgoing = parameters.allocate(Math.min(settings.length, context.longest))
  }

  async begin(): Promise<void> {
    const { transport, shards, run } = this.#components
    for (const shard of shards) {
      await transport.subscribe(fragmentTopic(run, shard.name), (from, data) => this.#receive(from, shard, data))
    }
  }

  refuse(): void {
    this.#refusing = true
    this.#arrivals.clear()
  }

  async end(): Promise<void> {
    await this.#mixing
  }

  async exchange(shard: Shard): Promise<ExchangeResult> {
    const { partners, clock, telemetry } = this.#components
    if (partners(shard.name).length === 0) return { outcome: 'no-partner' }
    const begun = clock.now()
    let outcome: ExchangeOutcome = 'ok'
    let bytes = 0
    try {
      bytes = await this.#publish(shard)
    } catch (error) {
      outcome = failureOf(error)
    }
    this.#context.onBytes({ bytesSent: bytes, bytesReceived: 0 })
    const sent = {
      role: 'initiator',
      partner: ALL_PEERS,
      id: `${this.#components.transport.id}-${this.#published}`,
    } as const
    this.#published += 1
    const ms = clock.now() - begun
    telemetry.record(exchangeEvent({ ...sent, shard: shard.name, outcome, bytesSent: bytes, ms }))
    return { outcome }
  }

  async #publish({ name, offset, length }: Shard): Promise<number> {
    const { parameters, transport, random, run } = this.#components
    // The slices follow each other round the shard, from a place of this peer's own.
    const start = this.#next.get(name) ?? random.fork(name).integer(Math.max(1, length))
    const end = Math.min(start + this.#settings.length, length)
    this.#next.set(name, end === length ? 0 : end)
    const values = this.#outgoing.subarray(0, end - start)
    const { step } = await parameters.snapshot(offset + start, values)
    const data = encodeFragment({ step, start }, values)
    await transport.publish(fragmentTopic(run, name), data)
    return data.length
  }

  #receive(from: PeerId, shard: Shard, data: Uint8Array): ReturnType<Parameters<Transport['subscribe']>[1]> {
    if (this.#refusing || from === this.#components.transport.id) return 'ignore'
    const fragment = decodeFragment(data, shard.length)
    if (!fragment) {
      this.#drop('invalid')
      return 'reject'
    }
    // The data may be the network's own: what waits is a copy.
    const kept = { ...fragment, encoded: fragment.encoded.slice() }
    if (!this.#arrivals.add(from, { from, shard, fragment: kept, bytes: data.length })) {
      this.#drop('busy')
      return 'ignore'
    }
    this.#mixing ??= this.#work()
    return 'accept'
  }

  async #work(): Promise<void> {
    await null
    for (let batch = this.#arrivals.take(); batch.length > 0; batch = this.#arrivals.take()) {
      const begun = this.#components.clock.now()
      for (const mixed of await this.#mixer.mix(batch)) this.#record(mixed, begun)
    }
    this.#mixing = undefined
  }

  #record({ arrived: { from, shard, fragment, bytes }, outcome, report }: Mixed, begun: number): void {
    const { clock, telemetry } = this.#components
    const { counters, onBytes } = this.#context
    if (outcome === 'ok') counters.served += 1
    else this.#drop(outcome)
    onBytes({ bytesSent: 0, bytesReceived: bytes })
    const id = `${from}-${fragment.step}-${fragment.start}`
    const received = { role: 'responder', id, partner: from, shard: shard.name, bytesReceived: bytes } as const
    telemetry.record(exchangeEvent({ ...received, outcome, ...report, ms: clock.now() - begun }))
  }

  #drop(reason: Exclude<ExchangeOutcome, 'ok'>): void {
    const { dropped } = this.#context.counters
    dropped[reason] = (dropped[reason] ?? 0) + 1
  }
}
