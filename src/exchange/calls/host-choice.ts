import type { Reputation } from '../../core/mesh/reputation.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'

/** The weight of the latest call in the moving average of a host's durations. */
const NEWEST = 0.2

/** The number of recent durations from which the deadline is derived. */
const REMEMBERED = 64

/**
 * The milliseconds until a call counts as failed: `first` while few have finished, and then `factor` times the 95th
 * percentile of the recent ones, but at least `least`.
 */
const DEADLINE = { first: 120_000, least: 10_000, factor: 3 }

/** The milliseconds for which a peer that refuses calls is avoided. They double with every refusal in a row. */
const REST = { first: 250, longest: 60_000 }

/** The share of the time that may go to trial calls, which only find out whether a slow host has become fast. */
const TRIAL_SHARE = 0.05

interface Host {
  /** The mean duration of a call; undefined before the first. */
  ms: number | undefined
  /** When the host's latest call ended, or else when the host appeared. */
  endedAt: number
  /** The number of calls under way. */
  open: number
  /** The number of failures in a row. `refusals` also counts only those in a row. */
  failures: number
  refusals: number
}

/**
 * Chooses among the hosts of a stage or slice the one that is expected to finish first, by how long its calls took, and
 * leaves out those that fail. A host that was not called for long gets one trial call, since links change. Follow each
 * `begin` with one of `succeed`, `fail`, `refuse` and `cancel`.
 */
export class HostChoice {
  readonly #clock: Pick<Clock, 'now'>
  readonly #reputation: Reputation
  readonly #hosts = new Map<PeerId, Host>()
  readonly #durations: number[] = []

  constructor({ clock, reputation }: { clock: Pick<Clock, 'now'>; reputation: Reputation }) {
    this.#clock = clock
    this.#reputation = reputation
  }

  /**
   * Returns the host to call next, or undefined if there is none.
   * @param peers the live hosts; all others are forgotten
   * @param last the hosts to choose only if there is no other. @default none
   */
  choose(peers: readonly PeerId[], last: ReadonlySet<PeerId> = new Set()): PeerId | undefined {
    for (const peer of this.#hosts.keys()) if (!peers.includes(peer)) this.#hosts.delete(peer)
    const known = [...this.#hosts.values()].flatMap(({ ms }) => ms ?? [])
    const usual = known.length > 0 ? Math.min(...known) : 1 // a new host gets its chance
    const now = this.#clock.now()
    const finish = ({ ms = usual, open, endedAt }: Host) =>
      open === 0 && this.#isStale(ms, now - endedAt) ? 0 : ms * (open + 1)
    const first = peers.filter(peer => !last.has(peer))
    const hosts = this.#reputation.best(first.length > 0 ? first : peers).map(peer => ({ peer, host: this.#of(peer) }))
    const [best] = hosts.toSorted((a, b) => finish(a.host) - finish(b.host))
    return best?.peer
  }

  /** The milliseconds after which a call counts as failed. */
  get deadline(): number {
    if (this.#durations.length < REMEMBERED / 8) return DEADLINE.first
    const slow = this.#durations.toSorted((a, b) => a - b)[Math.floor(0.95 * this.#durations.length)]!
    return Math.max(DEADLINE.least, DEADLINE.factor * slow)
  }

  /** Records that a call to a peer begins, and returns the time, which the other methods take as `since`. */
  begin(peer: PeerId): number {
    this.#of(peer).open++
    return this.#clock.now()
  }

  succeed(peer: PeerId, since: number): void {
    const host = this.#of(peer)
    if (host.ms !== undefined && this.#isStale(host.ms, since - host.endedAt)) host.ms = undefined
    this.cancel(peer)
    const ms = this.#clock.now() - since
    host.failures = 0
    host.refusals = 0
    host.ms = host.ms === undefined ? ms : host.ms + NEWEST * (ms - host.ms)
    this.#reputation.delivered(peer)
    this.#durations.push(ms)
    if (this.#durations.length > REMEMBERED) this.#durations.shift()
  }

  /** Records a failed call, and returns the number of this peer's failures in a row. */
  fail(peer: PeerId, since: number): number {
    this.#endInVain(peer, since)
    this.#reputation.failed(peer, this.#clock.now() - since)
    return ++this.#of(peer).failures
  }

  /** Records that the peer could not take a call. Others come first for a while, but the peer is not at fault. */
  refuse(peer: PeerId, since: number): void {
    this.#endInVain(peer, since)
    const ms = REST.first * 2 ** this.#of(peer).refusals++
    this.#reputation.rest(peer, Math.min(REST.longest, ms))
  }

  /** Ends a call without judging the peer, as when the caller does not need the result any more. */
  cancel(peer: PeerId): void {
    const host = this.#of(peer)
    host.open = Math.max(0, host.open - 1)
    host.endedAt = this.#clock.now()
  }

  /** Ends a call that brought no result. A failed trial puts the next one off by as much as a successful one. */
  #endInVain(peer: PeerId, since: number): void {
    const host = this.#of(peer)
    if (host.ms !== undefined && this.#isStale(host.ms, since - host.endedAt)) {
      host.ms = Math.max(host.ms, this.#clock.now() - since)
    }
    this.cancel(peer)
  }

  /** Whether what is known of a host is too old. The slower it was and the more hosts there are, the longer it holds. */
  #isStale(ms: number, idleMs: number): boolean {
    return idleMs > (ms * this.#hosts.size) / TRIAL_SHARE
  }

  #of(peer: PeerId): Host {
    const host = this.#hosts.get(peer) ?? {
      ms: undefined,
      endedAt: this.#clock.now(),
      open: 0,
      failures: 0,
      refusals: 0,
    }
    this.#hosts.set(peer, host)
    return host
  }
}
