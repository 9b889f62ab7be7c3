import type { Reputation } from '../../core/mesh/reputation.ts'
import type { PeerId } from '../transport.ts'
import { allowedSilence, isEstablished, type Status, sameItems } from './status.ts'

/** Another live peer with its latest status. */
export interface Member extends Readonly<Status> {
  readonly peer: PeerId
  /** When the status came: milliseconds on the local clock. */
  readonly receivedAt: number
}

export interface MembershipChange {
  change: 'joined' | 'left' | 'lost'
  peer: PeerId
  /** Live peers after the change, this one included. */
  live: number
}

type Effect = 'joined' | 'updated' | 'left' | 'stale' | 'full'

export interface MembershipViewInit {
  /** Milliseconds of silence after which a peer is lost. */
  timeoutMs: number
  /** Milliseconds of silence after which a peer is lost, once its last connection has broken. */
  graceMs: number
  maxPeers: number
  /** What the peers have proven. In a full view, a proven peer never gives way to a newcomer. @default nothing */
  reputation?: Pick<Reputation, 'isProven' | 'isResting'>
}

interface Entry {
  /** The latest status. The object is shared by all peers of this process that received the same message. */
  status: Readonly<Status>
  receivedAt: number
  /** The status as a `Member`, which is made when it is first asked for. */
  member?: Member | undefined
  joinedAt: number
  /** When the peer is lost, unless another status comes. */
  deadline: number
  /** Whether the last connection to the peer broke, and no status came since. */
  doubted: boolean
  /** Whether some member has said that it cannot reach the peer, and no status came since. */
  isSuspect?: boolean
  /** Whether the peer answers probes; undefined until it was asked. */
  answers: boolean | undefined
  /** The value of `receivedAt` when `answers` last changed. */
  answersSince?: number
}

/** Timeouts after which a peer that answers, but has been of no use, makes room for another if there is none. */
const TRIAL_TIMEOUTS = 12

/** The live peers, from the statuses received. It has no clock: callers pass the time. */
export class MembershipView {
  readonly #init: MembershipViewInit
  readonly #entries = new Map<PeerId, Entry>()
  /** Peers that left, so that a heartbeat delivered late does not bring its sender back. */
  readonly #left = new Map<PeerId, { status: Status; until: number }>()
  /** The hosts of each shard, cached until a change invalidates them: an exchange must not search a thousand peers. */
  readonly #hosts = new Map<string, readonly PeerId[]>()
  readonly #training = new Map<string, readonly PeerId[]>()
  /**
   * The time until which no entry can give way. Beyond `maxPeers`, most statuses would otherwise search the whole view.
   */
  #fullUntil = 0

  constructor(init: MembershipViewInit) {
    this.#init = init
  }

  /** The number of peers that announce themselves, including those that do not answer probes. */
  get size(): number {
    return this.#entries.size
  }

  /** Lists the live peers, except those that announce themselves and do not answer probes. */
  members(): Member[] {
    const members: Member[] = []
    for (const [peer, entry] of this.#entries) {
      entry.member ??= { ...entry.status, peer, receivedAt: entry.receivedAt }
      if (entry.answers !== false) members.push(entry.member)
    }
    return members
  }

  /** The ids of all that announce themselves. */
  ids(): PeerId[] {
    return [...this.#entries.keys()]
  }

  /** Whether some peer announces itself, but does not answer. */
  get hasSilent(): boolean {
    return this.#entries.values().some(({ answers }) => answers === false)
  }

  /** The number of members that have not failed to answer a probe. */
  countAnswering(): number {
    return this.#entries.values().reduce((count, { answers }) => count + Number(answers !== false), 0)
  }

  /** Lists the peers that have not answered a probe yet. A silent one is listed again when it has rested. */
  unanswered(): PeerId[] {
    const isResting = (peer: PeerId) => this.#init.reputation?.isResting(peer) ?? false
    return [...this.#entries].flatMap(([peer, { answers }]) =>
      answers || (answers === false && isResting(peer)) ? [] : [peer],
    )
  }

  /** Marks a peer to be probed again. Until then it counts as before. */
  askAgain(peer: PeerId): void {
    const entry = this.#entries.get(peer)
    if (entry?.answers) entry.answers = undefined
  }

  /** Takes note of whether a peer answers. */
  answered(peer: PeerId, answers: boolean): void {
    const entry = this.#entries.get(peer)
    if (!entry || entry.answers === answers) return
    if (entry.answers === false || !answers) this.#invalidate()
    entry.answers = answers
    entry.answersSince = entry.receivedAt
  }

  /** Milliseconds for which the peer has announced itself without answering; undefined unless it is silent. */
  silentFor(peer: PeerId): number | undefined {
    const entry = this.#entries.get(peer)
    return entry?.answers === false ? entry.receivedAt - entry.answersSince! : undefined
  }

  /** Lists the peers that have announced themselves since they failed to answer. */
  silent(): PeerId[] {
    return [...this.#entries.keys()].filter(peer => (this.silentFor(peer) ?? 0) > 0)
  }

  /** The peer's latest status. */
  get(peer: PeerId): Readonly<Status> | undefined {
    return this.#entries.get(peer)?.status
  }

  /**
   * Lists the peers that host a shard and answer for it: neither joining nor paused nor doubted nor silent. The array
   * is the same object until that changes.
   */
  hosts(shard: string): readonly PeerId[] {
    return this.#select(this.#hosts, shard, ({ status, doubted }) => isEstablished(status) && !doubted)
  }

  /** Lists the hosts of a shard that still have steps to make. The array is the same object until that changes. */
  training(shard: string): readonly PeerId[] {
    return this.#select(this.#training, shard, ({ status, doubted }) => status.state === 'training' && !doubted)
  }

  /** Takes a peer's own status. One older than the latest changes nothing. */
  receive(peer: PeerId, status: Status, now: number): Effect {
    const known = this.#entries.get(peer)
    const last = known?.status ?? this.#left.get(peer)?.status
    if (last && !isNewer(status, last)) return 'stale'
    if (status.state === 'leaving') return this.#leave(peer, status, now)
    const deadline = now + allowedSilence(status, this.#init.timeoutMs)
    if (known) {
      if (known.doubted || !isHostingTheSame(known.status, status)) this.#invalidate()
      known.status = status
      known.member = undefined
      known.isSuspect = false
      known.receivedAt = now
      known.deadline = deadline
      known.doubted = false
      return 'updated'
    }
    if (this.#entries.size >= this.#init.maxPeers && !this.#makeRoom(peer, now)) return 'full'
    this.#left.delete(peer)
    const state = { doubted: false, answers: undefined }
    this.#entries.set(peer, { status, receivedAt: now, joinedAt: now, deadline, ...state })
    this.#invalidate()
    return 'joined'
  }

  /**
   * Records that the last connection to a peer broke. Unless a status comes within the grace period, the peer is lost.
   */
  doubt(peer: PeerId, now: number, graceMs = this.#init.graceMs): void {
    const entry = this.#entries.get(peer)
    if (!entry) return
    entry.doubted = true
    entry.deadline = Math.min(entry.deadline, now + graceMs)
    this.#invalidate()
  }

  /**
   * Records that a member cannot reach a peer. Unless a status comes before `until`, the peer is lost. @returns whether
   * that is news
   */
  suspect({ peer, sequence }: NonNullable<Status['suspect']>, until: number): boolean {
    const entry = this.#entries.get(peer)
    if (!entry || entry.isSuspect || entry.status.sequence > sequence) return false
    entry.isSuspect = true
    entry.deadline = Math.min(entry.deadline, until)
    return true
  }

  /** Records that a peer has reconnected, so that its heartbeats alone decide again. */
  trust(peer: PeerId): void {
    const entry = this.#entries.get(peer)
    if (!entry) return
    if (entry.doubted) this.#invalidate()
    entry.doubted = false
    entry.deadline = entry.receivedAt + allowedSilence(entry.status, this.#init.timeoutMs)
  }

  /** Gives every peer the time that this interval allows. A newcomer announces a short one, but its statuses take as long to spread as any. */
  extend(intervalMs: number): void {
    for (const entry of this.#entries.values()) {
      if (entry.doubted || entry.isSuspect || intervalMs <= (entry.status.intervalMs ?? Infinity)) continue
      const silence = allowedSilence({ ...entry.status, intervalMs }, this.#init.timeoutMs)
      entry.deadline = Math.max(entry.deadline, entry.receivedAt + silence)
    }
  }

  /** Removes and returns one peer that was silent for too long; undefined if there is none. */
  expireOne(now: number): PeerId | undefined {
    for (const [peer, { until }] of this.#left) if (until <= now) this.#left.delete(peer)
    for (const [peer, entry] of this.#entries) {
      if (entry.deadline > now) continue
      this.#entries.delete(peer)
      this.#invalidate()
      return peer
    }
    return undefined
  }

  /** When `expireOne` has something to do, if no status comes until then. */
  nextExpiry(): number {
    let next = Infinity
    for (const { deadline } of this.#entries.values()) next = Math.min(next, deadline)
    return next
  }

  /** Forgets a peer that does not answer, or has been of no use for long. */
  #makeRoom(newcomer: PeerId, now: number): boolean {
    const { reputation, timeoutMs } = this.#init
    if (now < this.#fullUntil || reputation?.isResting(newcomer)) return false
    let next = now + timeoutMs
    for (const [peer, { answers, joinedAt }] of this.#entries) {
      const trialMs = answers === false ? 0 : (answers ? TRIAL_TIMEOUTS : 1) * timeoutMs
      if (now - joinedAt >= trialMs && !reputation?.isProven(peer)) return this.#entries.delete(peer)
      if (joinedAt + trialMs > now) next = Math.min(next, joinedAt + trialMs)
    }
    this.#fullUntil = next
    return false
  }

  #select(lists: Map<string, readonly PeerId[]>, shard: string, answers: (entry: Entry) => boolean): readonly PeerId[] {
    const known = lists.get(shard)
    if (known) return known
    const list: PeerId[] = []
    for (const [peer, entry] of this.#entries) {
      if (entry.answers !== false && answers(entry) && entry.status.shards.includes(shard)) list.push(peer)
    }
    lists.set(shard, list)
    return list
  }

  #invalidate(): void {
    this.#fullUntil = 0
    this.#hosts.clear()
    this.#training.clear()
  }

  #leave(peer: PeerId, status: Status, now: number): Effect {
    const known = this.#entries.delete(peer)
    this.#invalidate()
    if (!known && this.#left.size >= this.#init.maxPeers) return 'full'
    this.#left.set(peer, { status, until: now + this.#init.timeoutMs })
    return known ? 'left' : 'updated'
  }
}

function isHostingTheSame(a: Status, b: Status): boolean {
  return a.state === b.state && sameItems(a.shards, b.shards)
}

/** Whether a status is from a later session of the peer than `last`, or from later in the same one. */
function isNewer(status: Status, last: Status): boolean {
  if (status.startedAt !== last.startedAt) return status.startedAt > last.startedAt
  return status.sequence > last.sequence
}
