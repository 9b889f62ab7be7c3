import { MurmurError } from '../../core/errors.ts'
import type { Shard } from '../../core/model/layout.ts'
import { keyDocumentation, seconds } from '../../core/settings/setting.ts'
import type { ChannelHandler } from '../../network/transport.ts'
import {
  type Averager,
  type AveragerComponents,
  type AveragingCounters,
  type Barriers,
  countOutcome,
  countStaleness,
  type ExchangeOutcome,
  zeroCounters,
} from '../averager.ts'
import type { Traffic } from '../metered-channel.ts'
import { dueShards } from './due-shards.ts'
import { ExchangeBudget } from './exchange-budget.ts'
import { StepTime } from './step-time.ts'

/** The setting `timeout` of every asynchronous algorithm. */
export const exchangeTimeout = () =>
  seconds().default(15).register(keyDocumentation, {
    description: 'Timeout of one exchange; it is extended for large shards.',
    unit: 'seconds',
  })

/** Values a millisecond that a link must carry: 1 Mb/s under int8, there and back, twice at a time. */
const SLOWEST_LINK = 32

interface AsynchronousInit {
  /** Local steps between two exchanges of a shard; `auto`: as often as `ExchangeBudget` allows. */
  every: number | 'auto'
  /** The most megabytes an hour that exchanges may take under `auto`. @default any number */
  budget?: number | undefined
  /** Seconds for one exchange. */
  timeout: number
}

/** What an asynchronous algorithm does when a shard is due, and when others ask. */
export interface ExchangeProtocol {
  /** The handlers of the streams that the algorithm answers, by protocol. A handler ends when its signal fires. */
  readonly answers?: Readonly<Record<string, ChannelHandler>>
  /** Prepares the algorithm. It is called once, before the first answer. */
  begin?(): Promise<void>
  /** Exchanges a shard. Calls never overlap. It must not reject, and must end soon once the signal fires. */
  exchange(shard: Shard, signal: AbortSignal): Promise<ExchangeResult | OpenExchange>
  /**
   * Lists the shards whose exchange partners have begun, and which this peer has yet to answer. Call
   * `ExchangeContext.wake` when there may be more.
   */
  requested?(): Iterable<string>
  onStep?(): void
  /** Stops accepting new exchanges; those under way may end. It is called first when the averager stops. */
  refuse?(): void
  /** Cleans up. It is called when the averager stops, after all exchanges have ended. */
  end?(signal: AbortSignal): Promise<void>
  readonly barriers?: Barriers
}

export interface ExchangeResult {
  outcome: ExchangeOutcome
  /** Local steps between snapshot and application; counted where the outcome is 'ok'. @default none */
  staleness?: number
  /** Root mean square difference to the partner. @default unknown */
  distance?: number
}

/**
 * An exchange in which this peer has done its share. Other shards go on meanwhile, but the same shard waits for the
 * result.
 */
export interface OpenExchange {
  /** The exchange's result. This promise never rejects. */
  result: Promise<ExchangeResult>
}

/** What the averager provides to its algorithm. */
export interface ExchangeContext {
  counters: AveragingCounters
  /** Milliseconds for one exchange. */
  timeout: number
  /** The number of values in the longest shard. */
  longest: number
  /** Local steps finished, as last reported. */
  step(): number
  /** Local steps finished after a time on this peer's clock. */
  stepsSince(time: number): number
  /** Local steps that will probably finish before a change is applied that is submitted in so many milliseconds. */
  stepsAhead(ms: number): number
  /** Milliseconds that this peer's steps take. */
  stepMs(): number
  /** Whether exchanges follow each other as often as the peer can afford. */
  isPaced: boolean
  /** Whether this peer refuses offers for a while, because it has answered more than it can afford. */
  isOverdrawn(): boolean
  /** Milliseconds after which a partner may offer the next exchange. */
  rest(): number
  /** Counts what a stream took. */
  onBytes(traffic: Traffic): void
  /** Tells the averager that `requested` may have more. */
  wake(): void
}

/**
 * An averager that never holds training up: every shard is due once in `every` steps, or as often as the peer can afford,
 * and exchanges follow each other beside training.
 */
export function asynchronousAverager(
  components: AveragerComponents,
  init: AsynchronousInit,
  createProtocol: (context: ExchangeContext) => ExchangeProtocol,
): Averager {
  return new AsynchronousAverager(components, init, createProtocol)
}

/** Schedules the exchanges of an `ExchangeProtocol` beside training, and counts their outcomes. */
class AsynchronousAverager implements Averager {
  readonly hosts: readonly string[]
  readonly counters = zeroCounters()
  readonly barriers?: Barriers
  readonly #components: AveragerComponents
  readonly #every: number | 'auto'
  readonly #pace: ExchangeBudget
  readonly #stepTime: StepTime
  readonly #protocol: ExchangeProtocol
  /** Shards that wait for their exchange, in order. */
  readonly #waiting = new Map<string, PromiseWithResolvers<ExchangeOutcome>>()
  /** Shards with an `OpenExchange`. */
  readonly #open = new Map<string, Promise<void>>()
  /** Local steps finished when a partner last requested each shard. */
  readonly #requestedAt = new Map<string, number>()
  readonly #answering = new Set<Promise<void>>()
  readonly #cut = new AbortController()
  #working: Promise<void> | undefined
  /** Local steps finished, as last reported. */
  #step: number | undefined
  #stopped: Promise<void> | undefined

  constructor(
    components: AveragerComponents,
    { every, budget, timeout }: AsynchronousInit,
    createProtocol: (context: ExchangeContext) => ExchangeProtocol,
  ) {
    this.hosts = components.shards.map(shard => shard.name)
    this.#components = components
    this.#every = every
    this.#stepTime = new StepTime(components.clock)
    this.#pace = new ExchangeBudget(components, {
      shards: components.shards.length,
      budget: budget && budget * 1_000_000,
    })
    const longest = components.shards.reduce((most, shard) => Math.max(most, shard.length), 0)
    this.#protocol = createProtocol({
      counters: this.counters,
      timeout: timeout * 1000 + longest / SLOWEST_LINK,
      longest,
      step: () => this.#step ?? 0,
      stepsSince: time => this.#stepTime.since(time),
      stepsAhead: ms => this.#stepTime.ahead(ms),
      stepMs: () => this.#stepTime.slowest,
      isPaced: every === 'auto',
      isOverdrawn: () => every === 'auto' && this.#pace.isOverdrawn,
      rest: () => (every === 'auto' ? this.#pace.rest : 0),
      onBytes: traffic => {
        this.counters.bytesSent += traffic.bytesSent
        this.counters.bytesReceived += traffic.bytesReceived
        this.#pace.charge(traffic)
      },
      wake: () => this.#followRequests(),
    })
    if (this.#protocol.barriers) this.barriers = this.#protocol.barriers
  }

  async start(): Promise<void> {
    await this.#protocol.begin?.()
    for (const [protocol, answer] of Object.entries(this.#protocol.answers ?? {})) {
      await this.#components.transport.handle(protocol, async (channel, signal) => {
        const answering = answer(channel, AbortSignal.any([signal, this.#cut.signal]))
        // This promise only lets `stop` wait for the answer. Its error reaches the transport below.
        const settled = answering.catch(() => {})
        this.#answering.add(settled)
        await answering.finally(() => this.#answering.delete(settled))
      })
    }
  }

  async stop(signal: AbortSignal): Promise<void> {
    const cut = () => {
      this.#cut.abort(new MurmurError({ code: 'CANCELLED', message: 'this peer is stopping', cause: signal.reason }))
    }
    if (signal.aborted) cut()
    else signal.addEventListener('abort', cut, { once: true })
    this.#stopped ??= this.#stop()
    await this.#stopped
    signal.removeEventListener('abort', cut)
  }

  async #stop(): Promise<void> {
    this.#protocol.refuse?.()
    for (const waiting of this.#waiting.values()) waiting.resolve('cancelled')
    this.#waiting.clear()
    await Promise.allSettled([this.#working, ...this.#answering])
    await Promise.all(this.#open.values())
    await this.#protocol.end?.(this.#cut.signal)
    await Promise.allSettled(this.#answering) // a partner may have asked again, on a new stream, whether its exchange was applied
  }

  onStep(step: number): void {
    const before = this.#step ?? step - 1
    this.#step = step
    this.#stepTime.next(Math.max(1, step - before))
    if (this.#stopped) return
    this.#protocol.onStep?.()
    if (this.#every === 'auto') this.#followPace()
    else this.#followPeriod(before, step, this.#every)
  }

  #followPeriod(before: number, step: number, every: number): void {
    // Steps may be reported in bunches; never look back further than one period.
    for (let s = Math.max(before + 1, step - every + 1); s <= step; s++) {
      for (const k of dueShards(s, every, this.hosts.length)) {
        const shard = this.hosts[k]!
        if (s - (this.#requestedAt.get(shard) ?? -Infinity) < every) continue
        if (this.#waiting.has(shard)) this.counters.skipped += 1
        else void this.exchange(shard)
      }
    }
  }

  /** Begins the next exchange, unless one is under way or the peer cannot afford it yet. */
  #followPace(): void {
    if (this.#every !== 'auto' || this.#working || this.#stopped) return
    const shard = this.#pace.next(this.#step ?? 0)
    if (shard !== undefined) void this.exchange(this.hosts[shard]!)
  }

  /** Begins an exchange that partners have requested, unless one is under way. */
  #followRequests(): void {
    if (this.#working || this.#stopped) return
    for (const shard of this.#protocol.requested?.() ?? []) {
      if (this.#open.has(shard)) continue
      this.#requestedAt.set(shard, this.#step ?? 0)
      this.#pace.answered(this.hosts.indexOf(shard), this.#step ?? 0)
      return void this.exchange(shard)
    }
  }

  exchange(name: string): Promise<ExchangeOutcome> {
    if (this.#stopped) return Promise.resolve('cancelled')
    const shard = this.#components.shards.find(candidate => candidate.name === name)
    if (!shard) return Promise.resolve('mismatch')
    const waiting = this.#waiting.get(name) ?? Promise.withResolvers<ExchangeOutcome>()
    this.#waiting.set(name, waiting)
    this.#proceed()
    return waiting.promise
  }

  #proceed(): void {
    if (this.#nextWaiting() !== undefined) this.#working ??= this.#work()
  }

  #nextWaiting(): string | undefined {
    return this.#waiting.keys().find(name => !this.#open.has(name))
  }

  /** Exchanges what waits, one shard after the other. */
  async #work(): Promise<void> {
    await null // so that what is due at one step is all queued before the first begins
    for (let name = this.#nextWaiting(); name !== undefined; name = this.#nextWaiting()) {
      const waiting = this.#waiting.get(name)!
      this.#waiting.delete(name)
      const shard = this.#components.shards.find(candidate => candidate.name === name)!
      const ended = await this.#protocol.exchange(shard, this.#cut.signal)
      if ('result' in ended) this.#open.set(name, this.#awaitResult(name, ended).then(waiting.resolve))
      else waiting.resolve(this.#count(name, ended))
    }
    // In the same turn as the loop's last look at the queue: what is queued after this starts a new loop.
    this.#working = undefined
    this.#followPace()
    this.#followRequests()
  }

  async #awaitResult(name: string, { result }: OpenExchange): Promise<ExchangeOutcome> {
    const outcome = this.#count(name, await result)
    this.#open.delete(name)
    this.#proceed()
    this.#followPace()
    this.#followRequests()
    return outcome
  }

  #count(name: string, { outcome, staleness, distance }: ExchangeResult): ExchangeOutcome {
    countOutcome(this.counters, outcome)
    if (outcome === 'ok' && staleness !== undefined) countStaleness(this.counters, staleness)
    if (outcome === 'ok' && distance !== undefined) this.#pace.found(this.hosts.indexOf(name), distance)
    return outcome
  }
}
