import type { Shard } from '../../core/layout.ts'
import { remember } from '../../core/remember.ts'
import type { PeerId, TopicValidator } from '../../network/transport.ts'
import type { AveragerComponents, ExchangeOutcome } from '../averager.ts'
import { exchangeEvent } from '../exchange-event.ts'
import { Arrivals } from './arrivals.ts'
import type { ExchangeContext } from './asynchronous.ts'
import { decodeFragment, encodeReceipt, fragmentTopic, type Receipt, receiptTopic } from './fragment-message.ts'
import { type Arrived, FragmentMixer, type Mixed, type MixingSettings } from './fragment-mixer.ts'

/** With a fixed period: what may wait to be mixed, 1.5 MB at most and 12 MB while it is mixed, and what one sender may add to it. */
const ARRIVALS = { capacity: 24, burst: 8, rate: 20 }

/** Under `every: auto`, so many fragments may wait: four shards of the default size, which take 134 MB while they are mixed. */
const PACED_CAPACITY = 512

/** Times that a sender's shard is mixed before this peer has published its own. */
const MOST_AHEAD = 2

/** Pairs of sender and shard. */
const REMEMBERED = 4096

/** Of one sender's shard, under `every: auto`. */
interface Inflow {
  shard: Shard
  /** Values that may still be mixed. */
  credit: number
  /** Since the last event. */
  bytes: number
}

/** Queues the fragments that others publish, confirms them, and has them mixed between steps. */
export class FragmentReceiver {
  readonly #c: AveragerComponents
  readonly #context: ExchangeContext
  readonly #length: number
  readonly #arrivals: Arrivals<Arrived>
  readonly #mixer: FragmentMixer
  readonly #inflows = new Map<string, Inflow>()
  /** Receipts that wait for room in the queue, by publisher. */
  readonly #owed = new Map<PeerId, Receipt>()
  #mixing: Promise<void> | undefined
  #refusing = false

  constructor(components: AveragerComponents, context: ExchangeContext, settings: MixingSettings & { length: number }) {
    const { isPaced, longest } = context
    this.#c = components
    this.#context = context
    this.#length = settings.length
    this.#arrivals = new Arrivals(
      components.clock,
      isPaced ? { capacity: PACED_CAPACITY, burst: Infinity, rate: 0 } : ARRIVALS,
    )
    this.#mixer = new FragmentMixer(
      components,
      { ...settings, isAligned: isPaced },
      isPaced ? Math.min(settings.length, longest) : longest,
    )
  }

  async begin(): Promise<void> {
    const { transport, shards, run } = this.#c
    for (const shard of shards)
      await transport.subscribe(fragmentTopic(run, shard.name), (from, data) => this.#receive(from, shard, data))
  }

  refuse(): void {
    this.#refusing = true
    this.#arrivals.clear()
  }

  async end(): Promise<void> {
    await this.#mixing
  }

  /** This peer follows a sender as often as it publishes itself. Else the peer with the fastest link would outvote the others. */
  onPublished(shard: Shard): void {
    for (const inflow of this.#inflows.values())
      if (inflow.shard === shard) inflow.credit = Math.min(MOST_AHEAD * shard.length, inflow.credit + shard.length)
  }

  #receive(from: PeerId, shard: Shard, data: Uint8Array): ReturnType<TopicValidator> {
    const [{ transport }, { isPaced, counters }] = [this.#c, this.#context]
    if (from === transport.id || (this.#refusing && !isPaced)) return 'ignore'
    const fragment = decodeFragment(data, shard.length)
    if (!fragment || (isPaced && !this.#isAligned(fragment, shard))) {
      this.#drop('invalid')
      return 'reject'
    }
    counters.bytesReceived += data.length
    const isQueued = !this.#refusing && this.#queue({ from, shard, fragment, bytes: data.length })
    if (isQueued) this.#mixing ??= this.#work()
    else this.#drop('busy')
    if (isPaced && fragment.confirmer === transport.id) {
      remember(this.#owed, from, { publisher: from, shard: shard.name, start: fragment.start }, REMEMBERED)
      if (this.#arrivals.length < PACED_CAPACITY / 2) this.#confirm()
    }
    return isQueued ? 'accept' : 'ignore'
  }

  #isAligned({ start, length }: Arrived['fragment'], shard: Shard): boolean {
    return start % this.#length === 0 && length === Math.min(this.#length, shard.length - start)
  }

  #queue(arrived: Arrived): boolean {
    const [{ from, fragment }, inflow] = [arrived, this.#inflowOf(arrived)]
    if (inflow && inflow.credit < fragment.length) return false
    // The data may be the network's own: what waits is a copy.
    const isQueued = this.#arrivals.add(from, {
      ...arrived,
      fragment: { ...fragment, encoded: fragment.encoded.slice() },
    })
    if (inflow && isQueued) inflow.credit -= fragment.length
    return isQueued
  }

  #inflowOf({ from, shard }: Arrived): Inflow | undefined {
    if (!this.#context.isPaced) return undefined
    const key = `${shard.name} ${from}`
    const inflow = this.#inflows.get(key) ?? { shard, credit: MOST_AHEAD * shard.length, bytes: 0 }
    remember(this.#inflows, key, inflow, REMEMBERED)
    return inflow
  }

  #confirm(): void {
    const { transport, run } = this.#c
    for (const receipt of this.#owed.values())
      transport.publish(receiptTopic(run), encodeReceipt(receipt)).catch(() => {}) // this peer has stopped
    this.#owed.clear()
  }

  async #work(): Promise<void> {
    await null
    for (let batch = this.#arrivals.take(); batch.length > 0; batch = this.#arrivals.take()) {
      this.#confirm()
      const begun = this.#c.clock.now()
      for (const mixed of await this.#mixer.mix(batch)) this.#record(mixed, begun)
    }
    this.#mixing = undefined
  }

  /** A whole shard counts as one exchange, with the outcome of its last fragment. */
  #record({ arrived, outcome, report }: Mixed, begun: number): void {
    const [{ clock, telemetry }, { from, shard, fragment }] = [this.#c, arrived]
    const unreported = this.#inflowOf(arrived) ?? { bytes: 0 }
    unreported.bytes += arrived.bytes
    if (outcome !== 'ok') this.#drop(outcome)
    if (this.#context.isPaced && fragment.start + fragment.length < shard.length) return
    if (outcome === 'ok') this.#context.counters.served += 1
    const id = `${from}-${fragment.step}-${fragment.start}`
    const received = {
      role: 'responder',
      id,
      partner: from,
      shard: shard.name,
      bytesReceived: unreported.bytes,
    } as const
    unreported.bytes = 0
    telemetry.record(exchangeEvent({ ...received, outcome, ...report, ms: clock.now() - begun }))
  }

  #drop(reason: Exclude<ExchangeOutcome, 'ok'>): void {
    const { dropped } = this.#context.counters
    dropped[reason] = (dropped[reason] ?? 0) + 1
  }
}
