import { remember } from '../math/remember.ts'
import type { Clock } from '../time/clock.ts'

/**
 * The highest trust that a peer can earn, at one point a delivery. Each failure halves it, so a peer that always
 * delivered may fail a few times, as while it slept.
 */
const MOST_TRUST = 16

/** Milliseconds for which a peer is avoided after a failure. The time doubles with every failure in a row. */
const REST = { first: 5000, longest: 3_600_000 }

/** After this many failures in a row, a peer that has a task of its own is replaced. */
const KEEPS_FAILING = 3

/** Share of the time that may be lost with peers that have proven nothing yet, while there are others. */
const TRIAL_SHARE = 0.05

/** The largest number of peers in each of the tables below. */
const MOST_REMEMBERED = 4096

/**
 * The wait for a peer's first answer: at least `least` milliseconds, and `factor` times the slowest of the latest
 * answers. It doubles with every failure in a row, so that a peer behind a slow link gets its chance.
 */
const PATIENCE = { least: 2000, factor: 8, remembered: 16, mostDoublings: 5 }

/**
 * A peer counts as silent if it has not answered for `ms`, and for `factor` times as long as the slowest of the latest
 * answers took.
 */
const SILENT = { ms: 500, factor: 2 }

/** Milliseconds in which a peer may take up an invitation. */
const INVITED_MS = 60_000

/** This many offers withdrawn in a row count as a failure. Two peers whose offers cross withdraw one now and then. */
const MOST_WITHDRAWN = 3

/**
 * Records how the other peers have behaved towards this one. A peer can say anything about itself, and new identities
 * are free, so partners are picked, answered and retained by what they have done. Every component that works with other
 * peers reports to the same record.
 */
export class Reputation {
  readonly #clock: Pick<Clock, 'now'>
  /** The trust of each peer that has delivered, the latest last. */
  readonly #trust = new Map<string, number>()
  /** The peers that are avoided because they failed or are slow, the latest last. */
  readonly #resting = new Map<string, { failures: number; until: number; since: number }>()
  /** The peers that wasted this peer's time, and until when it refuses them. */
  readonly #refused = new Map<string, number>()
  /** The time until which each invited peer may take up its invitation. */
  readonly #invited = new Map<string, number>()
  /** The number of offers that each peer has withdrawn since it last delivered. */
  readonly #withdrawn = new Map<string, number>()
  /** The peers that have delivered according to a proven peer. */
  readonly #vouchedFor = new Map<string, true>()
  /**
   * The earliest times at which an unproven peer may next be picked, and answered. They are separate because a peer
   * that asks is at least there.
   */
  #nextPick = 0
  #nextAnswer = 0
  readonly #answers: number[] = []

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Records that a peer did its share of an exchange, an averaging round or a transfer. */
  delivered(peer: string): void {
    this.#resting.delete(peer)
    this.#withdrawn.delete(peer)
    remember(this.#trust, peer, Math.min(MOST_TRUST, (this.#trust.get(peer) ?? 0) + 1), MOST_REMEMBERED)
  }

  /** Records that a peer failed to deliver, which cost this peer `ms`. */
  failed(peer: string, ms: number): void {
    const now = this.#clock.now()
    const trust = this.#trust.get(peer) ?? 0
    if (trust === 0) this.#nextPick = this.#afterLosing(ms, this.#nextPick)
    if (trust > 1) this.#trust.set(peer, Math.floor(trust / 2))
    else this.#trust.delete(peer)
    this.#vouchedFor.delete(peer)
    const failures = this.#resting.get(peer)?.failures ?? 0
    const until = now + Math.min(REST.longest, REST.first * 2 ** failures)
    remember(this.#resting, peer, { failures: failures + 1, until, since: now }, MOST_REMEMBERED)
  }

  /**
   * Records that this peer turned to something else after waiting `ms` for a peer that may still answer. The time
   * counts as lost only if live peers answer sooner.
   */
  waited(peer: string, ms: number): void {
    const isSilent = ms > Math.max(SILENT.ms, SILENT.factor * Math.max(...this.#answers))
    if (isSilent && !this.isProven(peer)) this.#nextPick = this.#afterLosing(ms, this.#nextPick)
  }

  /** Records that a peer asked for `ms` of this one's time and did not use it. */
  wasted(peer: string, ms: number): void {
    this.#refuse(peer, ms)
    this.failed(peer, ms)
  }

  /** Records that a peer asked for this one's time and withdrew its offer after `ms`. */
  withdrew(peer: string, ms: number): void {
    const withdrawn = 1 + (this.#withdrawn.get(peer) ?? 0)
    remember(this.#withdrawn, peer, withdrawn, MOST_REMEMBERED)
    if (withdrawn < MOST_WITHDRAWN) this.#refuse(peer, ms)
    else this.wasted(peer, ms)
  }

  /** Refuses an unproven peer's requests for a while, in proportion to the time that it took. */
  #refuse(peer: string, ms: number): void {
    if (!this.isProven(peer)) this.#nextAnswer = this.#afterLosing(ms, this.#nextAnswer)
    remember(this.#refused, peer, this.#clock.now() + ms / TRIAL_SHARE, MOST_REMEMBERED)
  }

  /**
   * Records one peer's claim that others delivered, which counts only if it is proven itself. Honest peers thus find
   * each other among many that do nothing.
   */
  vouched(by: string, peers: readonly string[]): void {
    if (this.isProven(by)) for (const peer of peers) remember(this.#vouchedFor, peer, true, MOST_REMEMBERED)
  }

  /**
   * Records that this peer has asked another to fetch something from it, and may call that off midway. The invited peer
   * is then neither refused nor blamed.
   */
  invite(peer: string): void {
    remember(this.#invited, peer, this.#clock.now() + INVITED_MS, MOST_REMEMBERED)
  }

  isInvited(peer: string): boolean {
    return (this.#invited.get(peer) ?? 0) > this.#clock.now()
  }

  /** Avoids a peer for `ms` without counting a failure. */
  rest(peer: string, ms: number): void {
    const now = this.#clock.now()
    const { failures, until } = this.#resting.get(peer) ?? { failures: 0, until: 0 }
    remember(this.#resting, peer, { failures, until: Math.max(until, now + ms), since: now }, MOST_REMEMBERED)
  }

  /** Whether the peer has delivered, and more than it has failed since. */
  isProven(peer: string): boolean {
    return this.#trust.has(peer)
  }

  /** Whether the peer wasted this one's time lately. */
  hasWasted(peer: string): boolean {
    return (this.#refused.get(peer) ?? 0) > this.#clock.now()
  }

  /** Whether to spend time on what a peer asks for: always if it is proven, else while little was lost with peers that were not. */
  deserves(peer: string): boolean {
    if (this.isProven(peer)) return true
    if (this.hasWasted(peer)) return false
    return this.#vouchedFor.has(peer) || this.#trust.size === 0 || this.#clock.now() >= this.#nextAnswer
  }

  /** Whether to do without the peer where it alone would have to do something: it has failed several times in a row. */
  keepsFailing(peer: string): boolean {
    return this.isResting(peer) && this.#resting.get(peer)!.failures >= KEEPS_FAILING
  }

  /** Whether to avoid the peer for now. */
  isResting(peer: string): boolean {
    const resting = this.#resting.get(peer)
    return resting !== undefined && resting.until > this.#clock.now()
  }

  /**
   * Selects the peers to work with next: all that are not resting. After too much time was lost with unproven peers, it
   * selects only proven ones and those that they vouch for. If none qualifies, it returns the best that there are.
   */
  best(peers: readonly string[]): readonly string[] {
    const mayTry = this.#clock.now() >= this.#nextPick
    if (mayTry && this.#resting.size === 0) return peers
    const ready = peers.filter(peer => !this.isResting(peer))
    const choices = [
      () => (mayTry ? ready : ready.filter(peer => this.isProven(peer) || this.#vouchedFor.has(peer))),
      () => peers.filter(peer => this.isProven(peer)),
      () => ready,
    ]
    for (const choice of choices) {
      const chosen = choice()
      if (chosen.length > 0) return chosen
    }
    return peers
  }

  /**
   * Records that a peer gave its first answer after `ms`. That ends its rest, unless the rest began after it was asked.
   */
  answered(peer: string, ms: number): void {
    const askedAt = this.#clock.now() - ms
    if ((this.#resting.get(peer)?.since ?? 0) <= askedAt) this.#resting.delete(peer)
    this.#answers.push(ms)
    if (this.#answers.length > PATIENCE.remembered) this.#answers.shift()
  }

  /** When to try the next peer that has proven nothing, after `ms` were lost with one. */
  #afterLosing(ms: number, next: number): number {
    return Math.max(next, this.#clock.now() + ms / TRIAL_SHARE)
  }

  /** Milliseconds for which to wait for a peer's first answer. */
  patience(peer: string): number {
    const failures = this.#resting.get(peer)?.failures ?? 0
    const usual = Math.max(PATIENCE.least, PATIENCE.factor * Math.max(0, ...this.#answers))
    return usual * 2 ** Math.min(PATIENCE.mostDoublings, failures)
  }
}
