import type { Clock } from '../../core/clock.ts'
import type { Reputation } from '../../core/reputation.ts'
import type { PeerId } from '../../network/transport.ts'

/** Share of a new duration in the mean of a peer's. */
const NEWEST = 0.2

/** Durations from which a deadline follows. */
const REMEMBERED = 64

/** Milliseconds until a call counts as failed: at first, at least, and in proportion to the slowest of the latest ones. */
const DEADLINE = { first: 120_000, least: 10_000, factor: 3 }

/** Milliseconds for which a peer that refuses calls is avoided: doubled with every refusal in a row. */
const REST = { first: 250, longest: 60_000 }

/** Share of the time that calls may take which only find out whether a slow host has become fast. */
const TRIAL_SHARE = 0.05

interface Host {
  /** Mean duration of a call; undefined before the first. */
  ms: number | undefined
  /** When its latest call ended, or else when it appeared. */
  endedAt: number
  /** Calls under way. */
  open: number
  /** In a row. */
  failures: number
  refusals: number
}

/**
 * Chooses among the hosts of a stage the one that is expected to finish first, by how long its calls took, and leaves out those that fail.
 * A host that was not called for long gets one call: links change.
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
   * @param peers live hosts of the stage; the others are forgotten
   * @param last those that come after all others. @default none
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

  /** Milliseconds after which a call has failed. */
  get deadline(): number {
    if (this.#durations.length < REMEMBERED / 8) return DEADLINE.first
    const slow = this.#durations.toSorted((a, b) => a - b)[Math.floor(0.95 * this.#durations.length)]!
    return Math.max(DEADLINE.least, DEADLINE.factor * slow)
  }

  /** @returns when it begins */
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

  /** @returns failures of this peer in a row */
  fail(peer: PeerId, since: number): number {
    this.#endInVain(peer, since)
    this.#reputation.failed(peer, this.#clock.now() - since)
    return ++this.#of(peer).failures
  }

  /** The peer said that it cannot take the call: others come first for a while, but it is not at fault. */
  refuse(peer: PeerId, since: number): void {
    this.#endInVain(peer, since)
    const ms = REST.first * 2 ** this.#of(peer).refusals++
    this.#reputation.rest(peer, Math.min(REST.longest, ms))
  }

  /** The caller no longer needs the result: no fault of the peer. */
  cancel(peer: PeerId): void {
    const host = this.#of(peer)
    host.open = Math.max(0, host.open - 1)
    host.endedAt = this.#clock.now()
  }

  /** A trial that brought no result puts the next one off by as much as one that did. */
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
