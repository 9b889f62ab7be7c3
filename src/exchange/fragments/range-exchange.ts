import type { Clock } from '../../core/time/clock.ts'
import { Condition } from '../../core/time/condition.ts'
import type { ExchangeOutcome } from '../averager.ts'
import type { ExchangeContext, ExchangeResult } from '../averaging/asynchronous.ts'
import type { Damping } from './damping.ts'
import type { Inbox } from './inbox.ts'
import type { Link } from './link.ts'
import type { Agreed, Mixed, Received } from './mixer.ts'
import type { OwnPublication } from './publisher.ts'
import type { Range } from './range.ts'

interface RangeExchangeComponents {
  clock: Clock
  context: Pick<ExchangeContext, 'timeout' | 'stepMs'>
  inbox: Inbox
  /** Absent without a staleness policy, since there is then no weight to wait for. */
  damping: Damping | undefined
  /** Whether a neighbour has begun the shard's next exchange, and so waits for this peer. */
  isOvertaken(): boolean
  /** Resolves as soon as every later snapshot holds the change. Never rejects. */
  mix(batch: readonly Agreed[]): Promise<readonly Mixed[]>
}

/**
 * Mixes at most one publication of each neighbour with one of this peer's own, so a neighbour that publishes more often gains no
 * influence. It waits a little for all of them, because a trainer takes only one change of this range at each step. What comes later
 * is still mixed, also during the range's next exchange, until `close`.
 */
export class RangeExchange {
  readonly #c: RangeExchangeComponents
  readonly #range: Range
  readonly #own: OwnPublication
  readonly #links: readonly Link[]
  readonly #taken = new Set<Link>()
  readonly #batches: Promise<readonly Mixed[]>[] = []
  readonly #changed: Condition
  #isCollecting = true
  /** When the neighbours had this peer's publication, and when the first of theirs was here. */
  #sentAt: number | undefined
  #firstAt: number | undefined
  /** When the publications that are here must be mixed, to stay within the bound on staleness. */
  #dueAt = Infinity
  #failure: ExchangeOutcome | undefined

  constructor(components: RangeExchangeComponents, range: Range, own: OwnPublication, links: readonly Link[]) {
    this.#c = components
    this.#range = range
    this.#own = own
    this.#links = links
    this.#changed = new Condition(components.clock)
  }

  /** The neighbours from which nothing has been mixed. */
  get unheard(): Link[] {
    return this.#links.filter(link => !this.#taken.has(link))
  }

  includes(link: Link): boolean {
    return this.#links.includes(link)
  }

  /** Waits for the neighbours' publications and mixes them. Never rejects. */
  async collect(signal: AbortSignal): Promise<ExchangeResult> {
    const { clock, context } = this.#c
    this.onNews()
    while (!signal.aborted && !this.#isOver() && clock.now() < this.#end)
      await this.#changed.wait(Math.min(context.timeout, this.#end - clock.now()), signal)
    const isLate = clock.now() >= this.#end
    this.#isCollecting = false
    if (!signal.aborted) this.mixArrived()
    const mixed = (await Promise.all(this.#batches)).flat()
    const best = mixed.find(({ outcome }) => outcome === 'ok') ?? mixed[0]
    return best ?? { outcome: signal.aborted ? 'cancelled' : (this.#failure ?? (isLate ? 'timed-out' : 'busy')) }
  }

  onSent(outcome: ExchangeOutcome): void {
    this.#sentAt = this.#c.clock.now()
    if (outcome !== 'ok') this.#failure = outcome
    this.#changed.notifyAll()
  }

  /**
   * Looks for publications to mix. Call it when a neighbour has begun or completed a publication of the shard, has
   * weighed this peer's, or is gone.
   */
  onNews(): void {
    if (this.#c.damping) this.#weigh(this.#c.damping)
    const arrived = this.#arrived()
    if (arrived.length > 0) this.#firstAt ??= this.#c.clock.now()
    for (const received of arrived)
      this.#dueAt = Math.min(this.#dueAt, this.#c.clock.now() + (this.#c.damping?.patience(received) ?? Infinity))
    if (!this.#isCollecting || this.#c.isOvertaken()) this.mixArrived()
    this.#changed.notifyAll()
  }

  /**
   * Mixes what is here without waiting for the other neighbours.
   * @param ended a link that has just ended, and whose publication still counts
   */
  mixArrived(ended?: Link): void {
    const batch = this.#arrived(ended)
    if (batch.length === 0) return
    for (const { link } of batch) {
      this.#taken.add(link)
      if (this.#c.damping) this.#c.damping.release(this, link)
      else this.#c.inbox.remove(link, this.#range)
    }
    this.#batches.push(this.#c.mix(batch))
  }

  /**
   * Resolves when every later snapshot holds all that was mixed. Call it before the range is read again.
   */
  async settle(): Promise<void> {
    // A second publication of the same exchange would pair with the next one of this peer, and every later one would lag likewise.
    for (const link of this.#taken) if (this.#fits(link)) this.#c.inbox.remove(link, this.#range)
    await Promise.all(this.#batches)
  }

  /** Drops the publications whose weight was never agreed. */
  close(): void {
    for (const link of this.#links) this.#c.damping?.release(this, link)
  }

  /** The time at which the wait for neighbours ends. Once one has answered, the others get as long again, or a step. */
  get #end(): number {
    const { timeout, stepMs } = this.#c.context
    if (this.#sentAt === undefined) return this.#dueAt
    if (this.#firstAt === undefined) return this.#sentAt + timeout
    const from = Math.max(this.#sentAt, this.#firstAt)
    return Math.min(this.#dueAt, from + Math.min(timeout, Math.max(from - this.#own.header.readAt, stepMs())))
  }

  #isOver(): boolean {
    const hasAnswered = (link: Link): boolean =>
      !link.isReady || this.#agreed(link)?.header.sequence === this.#own.header.sequence
    return this.#failure !== undefined || this.#c.isOvertaken() || this.unheard.every(hasAnswered)
  }

  #arrived(ended?: Link): Agreed[] {
    return this.unheard.flatMap(link => ((link.isReady || link === ended) && this.#agreed(link)) || [])
  }

  /** Weighs the publications that are here, also a neighbour's second one, since that neighbour waits to hear its weight. */
  #weigh(damping: Damping): void {
    for (const received of this.#links.flatMap(link => this.#fits(link) ?? [])) {
      damping.weigh(received, this.#c.clock.now() - this.#own.header.readAt)
      if (this.#taken.has(received.link)) continue
      damping.hold(this, received)
      this.#c.inbox.remove(received.link, this.#range)
    }
  }

  /** A neighbour's waiting publication, once both sides have weighed the exchange. */
  #agreed(link: Link): Agreed | undefined {
    const { damping } = this.#c
    const received = damping ? damping.held(this, link) : this.#fits(link)
    const weight = received && damping ? damping.agreed(received, this.#range.damping) : 1
    return received && weight !== undefined ? { ...received, damping: weight } : undefined
  }

  /**
   * A neighbour's waiting publication, unless that belongs to a later exchange, and so waits for this peer's answer to
   * it.
   */
  #fits(link: Link): Received | undefined {
    const received = this.#c.inbox.peek(link, this.#range)
    return received && received.header.sequence <= this.#own.header.sequence ? received : undefined
  }
}
