import { discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import { silentTelemetry, type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Random } from '../../core/math/random.ts'
import { neighboursOf, SMALL_SWARM } from '../../core/mesh/neighbours.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { Reputation } from '../../core/mesh/reputation.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { Probes } from '../probes.ts'
import { Quota } from '../quota.ts'
import type { PeerId, TopicValidator, Transport } from '../transport.ts'
import { ChangeLog } from './change-log.ts'
import { GrowingInterval, hasForgotten } from './heartbeat-interval.ts'
import { type Member, type MembershipChange, MembershipView } from './membership-view.ts'
import { OwnStatus, type Statement } from './own-status.ts'
import {
  decodeStatus,
  encodeStatus,
  isEstablished,
  type ReportedCalls,
  type ReportedExchange,
  STATUS_TOPIC,
  type Status,
  sameItems,
} from './status.ts'

export interface MembershipComponents {
  /** The transport, which must be started before `start` and stopped after `stop`. */
  transport: Transport
  clock: Clock
  random: Random
  telemetry?: Telemetry
  /** What the other peers have proven. @default nothing yet */
  reputation?: Reputation
  /** Called with every accepted status. Must return at once and never throw. */
  onStatus?(peer: PeerId, status: Status): void
}

export interface MembershipInit {
  /** The run's id, which names the topic, so that peers of different runs never see each other. */
  run: string
  /** Milliseconds between statuses, give or take a tenth. Must be >= 10. @default 2000 */
  heartbeatMs?: number
  /** Whether the interval, and the timeout with it, grow with the swarm and on a slow link. @default false */
  grows?: boolean
  /**
   * Milliseconds of silence after which a peer counts as lost; one and a half heartbeats if its connection broke.
   * Must be at least twice `heartbeatMs`. @default five heartbeats
   */
  timeoutMs?: number
  /**
   * Whether a newcomer can train only once it knows every member, as in synchronous averaging rounds. @default false
   */
  needsAll?: boolean
  /** The largest number of peers that are tracked. Must be >= 1. @default 256 */
  maxPeers?: number
  /**
   * How far statuses travel. With `neighbours` no status is relayed, so a peer knows only those that it is connected
   * to, and its traffic does not grow with the swarm. @default 'swarm'
   */
  scope?: 'swarm' | 'neighbours' | undefined
}

/** The topic on which a run's peers publish their statuses. Its subscribers are introduced to each other. */
export function statusTopic(run: string): string {
  return STATUS_TOPIC.idIn(run)
}

function check(option: string, value: number, least: number): void {
  if (Number.isFinite(value) && value >= least) return
  throw new MurmurError({
    code: 'USAGE',
    message: `Expected \`${option}\` to be >= ${least}, got ${value}`,
    details: { option, value },
  })
}

/** Asks whether a member is there at all. */
export const PROBE_PROTOCOL = declareProtocol({
  id: '/murmuration/probe/1.0.0',
  schemas: {},
  deadlineMs: 'adaptive',
  discloses: 'timing',
  inSecureRun: 'allowed',
})

/** Up to `atOnce` members are probed in parallel until `enough` have answered, and from then on one at a time. */
const PROBED = { atOnce: 8, enough: 32 }

/** A member is named as unreachable after `ms`. At most `mostNamed` are, so that invented ones cannot fill the log. */
const UNREACHABLE = { ms: 15_000, mostNamed: 16 }

/**
 * The most statuses of one peer that are read in a heartbeat interval. Newcomers and changes of state bring a heartbeat
 * forward, ten times at most.
 */
const MOST_STATUSES = 20

/** The number of heartbeats at the short interval for a new neighbour, which takes a moment to subscribe. */
const EAGER_BEATS = 3

/** Suspects that may wait to be named. A peer with more has probably lost its own link. */
const MOST_SUSPECTS = 4

/**
 * The reason with which the heartbeat's sleep is cancelled. The exception that `abort` makes by default costs more than
 * the wake-up.
 */
const WOKEN = 'woken'

/**
 * The live peers of a run. Each peer publishes its status on a gossipsub topic at every heartbeat and builds its own view
 * from the others' statuses.
 *
 * In a large swarm, heartbeats are minutes apart, and a peer probes only its neighbours. A peer that cannot reach a member names it as a
 * suspect in an early heartbeat. All then count that member as lost unless it answers with a heartbeat (Das et al. 2002, SWIM).
 */
export class Membership {
  readonly #transport: Transport
  readonly #clock: Clock
  readonly #random: Random
  readonly #telemetry: Telemetry
  readonly #onStatus: MembershipComponents['onStatus']
  readonly #topic: string
  readonly #heartbeatMs: number
  readonly #timeoutMs: number
  readonly #grows: GrowingInterval | undefined
  readonly #relays: boolean
  readonly #needsAll: boolean
  readonly #view: MembershipView
  readonly #reputation: Reputation
  readonly #probes: Probes
  readonly #quota: Quota
  readonly #changes: ChangeLog
  readonly #own: OwnStatus
  readonly #probing = new Set<PeerId>()
  readonly #namedUnreachable = new Set<PeerId>()
  /** The names of those among them that have not answered since. */
  readonly #withoutPath = new Map<PeerId, string | undefined>()
  readonly #stopped = new AbortController()
  readonly #listeners = new Set<(change: MembershipChange) => void>()
  readonly #dropped: Record<string, number> = {}
  /** Members to name in the next statuses. */
  readonly #suspects: NonNullable<Status['suspect']>[] = []
  #startedAt = 0
  #nextBeat = 0
  /** New neighbours that have sent no status, such as dashboards, with the early heartbeats that they still get. */
  readonly #strangers = new Map<PeerId, number>()
  /** The heartbeat interval that this peer last announced. */
  #intervalMs = 0
  #alarm = new AbortController()
  #running = false
  #unwatch = () => {}

  /** @throws MurmurError `USAGE` */
  constructor(components: MembershipComponents, init: MembershipInit) {
    const { heartbeatMs = 2000, timeoutMs = 5 * heartbeatMs, maxPeers = 256 } = init
    check('heartbeatMs', heartbeatMs, 10)
    check('timeoutMs', timeoutMs, 2 * heartbeatMs)
    check('maxPeers', maxPeers, 1)
    this.#transport = components.transport
    this.#clock = components.clock
    this.#random = components.random
    this.#telemetry = components.telemetry ?? silentTelemetry
    this.#onStatus = components.onStatus
    this.#reputation = components.reputation ?? new Reputation(components.clock)
    this.#probes = new Probes({ ...components, reputation: this.#reputation }, PROBE_PROTOCOL.id)
    this.#topic = statusTopic(init.run)
    this.#heartbeatMs = heartbeatMs
    this.#timeoutMs = timeoutMs
    this.#grows = init.grows ? new GrowingInterval(heartbeatMs) : undefined
    this.#needsAll = init.needsAll ?? false
    this.#relays = init.scope !== 'neighbours'
    this.#quota = new Quota(components.clock, { most: MOST_STATUSES, ms: heartbeatMs })
    // The members of a large swarm join together and leave together, and the audit log must name them all.
    this.#changes = new ChangeLog(components.clock, this.#telemetry, init.grows ? 2 * maxPeers : 0)
    this.#own = new OwnStatus(components.clock)
    this.#view = new MembershipView({ timeoutMs, graceMs: 1.5 * heartbeatMs, maxPeers, reputation: this.#reputation })
  }

  /**
   * Subscribes and publishes the first status; heartbeats continue until `stop`. Call it once, after the transport has
   * started. The signal cancels only the start.
   */
  async start(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    this.#running = true
    this.#startedAt = this.#clock.date()
    this.#unwatch = this.#transport.watch(({ peer, connected }) => this.#onConnection(peer, connected))
    try {
      await this.#probes.start()
      await abortable(this.#transport.subscribe(this.#topic, this.#receive), signal)
      await abortable(this.#publish(), signal)
    } catch (error) {
      this.#end()
      throw error
    }
    void this.#beat()
  }

  /**
   * Announces that this peer leaves, and ends its heartbeats. Call it before the transport stops. The signal bounds the
   * wait, and it never rejects.
   */
  async stop(signal: AbortSignal): Promise<void> {
    if (!this.#running) return
    this.#own.update({ state: 'leaving' })
    await abortable(this.#publish(), signal).catch(discard('the last heartbeat')) // others will notice the silence
    this.#end()
  }

  /** Changes the next status. A new state or new shards are published at once. */
  update(changes: Partial<Statement>): void {
    // The others begin when this peer does, and the next heartbeat of a large swarm may be minutes away.
    const begins = this.#isLarge && 'quorum' in changes && !changes.quorum && this.#own.current.quorum !== undefined
    if (this.#own.update(changes) || begins) this.#beatWithin(0)
  }

  /** Reports an exchange that this peer initiated, in its next status. Only the newest few are sent. */
  reportExchange(exchange: Omit<ReportedExchange, 'ago'>): void {
    this.#own.reportExchange(exchange)
    if (exchange.outcome === 'ok') this.#grows?.onExchange(this.#clock.now(), exchange)
  }

  /** Reports calls of the next stage, in this peer's next status. Only the newest few are sent. */
  reportCalls(calls: Omit<ReportedCalls, 'ago'>): void {
    this.#own.reportCalls(calls)
  }

  /** Counts a peer as left that cannot say so itself. */
  dismiss(peer: PeerId): void {
    const status = this.#view.get(peer)
    if (status)
      this.#view.receive(peer, { ...status, state: 'leaving', sequence: status.sequence + 1 }, this.#clock.now())
    this.#announce('left', peer)
  }

  /** The other live peers. */
  peers(): Member[] {
    return this.#view.members()
  }

  /** Peers that host the shard and answer for it: training or lingering, with no broken connection. */
  hosts(shard: string): readonly PeerId[] {
    return this.#view.hosts(shard)
  }

  /** The hosts of a shard that still have steps to make. */
  training(shard: string): readonly PeerId[] {
    return this.#view.training(shard)
  }

  /** The latest status of another live peer. */
  get(peer: PeerId): Readonly<Status> | undefined {
    return this.#view.get(peer)
  }

  /** Calls back when a peer joined, left or was lost. Returns a function that stops it. */
  watch(listener: (change: MembershipChange) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Whether so many members have the swarm's parameters, this one included, and none seems invented. */
  hasAtLeast(count: number): boolean {
    return (
      this.#view.size + 1 >= count && !this.#view.hasSilent && this.peers().filter(isEstablished).length + 1 >= count
    )
  }

  /** The number of statuses that were not taken, by reason. */
  dropped(): Readonly<Record<string, number>> {
    return { ...this.#dropped }
  }

  #end(): void {
    this.#running = false
    this.#stopped.abort(WOKEN)
    this.#unwatch()
    this.#alarm.abort(WOKEN)
  }

  async #beat(): Promise<void> {
    while (this.#running) {
      const now = this.#clock.now()
      if (this.#view.nextExpiry() <= now) this.#view.extend(this.#interval())
      for (let peer = this.#view.expireOne(now); peer; peer = this.#view.expireOne(now)) this.#announce('lost', peer)
      this.#probe()
      this.#changes.sumUp()
      if (now >= this.#nextBeat) await this.#publish()
      const wake = Math.min(this.#nextBeat, this.#view.nextExpiry())
      this.#alarm = new AbortController()
      const ms = Math.max(1, Math.ceil(wake - this.#clock.now()))
      if (this.#running) await this.#clock.sleep(ms, this.#alarm.signal).catch(() => {}) // woken early
    }
  }

  /**
   * Probes peers that this one is waiting for, to see whether they are still there. The first few are asked at once,
   * however many other probes are under way.
   */
  recheck(peers: readonly PeerId[]): void {
    for (const peer of peers) this.#view.askAgain(peer)
    const unanswered = new Set(this.#view.unanswered())
    for (const peer of peers.slice(0, PROBED.atOnce)) if (unanswered.has(peer)) this.#ask(peer)
    this.#probe()
  }

  /** Asks a silent member now, although it is resting. This is for a site that the ending waits for. */
  askIfSilent(peer: PeerId): void {
    if (this.#view.silentFor(peer) !== undefined) this.#ask(peer)
  }

  /** Asks members that have not answered yet: others reach a silent one no better. */
  #probe(): void {
    const unanswered = this.#view.unanswered()
    const isEnough = this.#view.size - unanswered.length >= PROBED.enough
    const near = this.#isLarge ? neighboursOf(this.#transport.id, this.#view.ids()) : []
    // Where a third of the neighbours are silent, many members may be invented.
    const asksAll = 3 * near.filter(peer => this.#view.silentFor(peer) !== undefined).length >= near.length
    const isDue = (peer: PeerId): boolean => asksAll || near.includes(peer) || this.#view.silentFor(peer) !== undefined
    const due = unanswered.filter(peer => !this.#probing.has(peer) && isDue(peer))
    const most = (isEnough ? 1 : PROBED.atOnce) - this.#probing.size
    for (const peer of due.slice(0, Math.max(0, most)))
      this.#ask(peer, () => {
        if (!isEnough) this.#probe()
      })
  }

  #ask(peer: PeerId, onAnswer: () => void = () => {}): void {
    if (this.#probing.has(peer)) return
    this.#probing.add(peer)
    this.#probes
      .ask(peer, this.#stopped.signal)
      .then(answers => {
        this.#probing.delete(peer)
        const wasSilent = this.#view.silentFor(peer) !== undefined
        this.#view.answered(peer, answers)
        if (answers) this.#withoutPath.delete(peer)
        // Finding the relay may have used up the time.
        const isNewlySilent = !wasSilent && this.#view.silentFor(peer) !== undefined
        if (isNewlySilent && this.#transport.pathTo?.(peer) === 'relayed') this.#ask(peer)
        if (isNewlySilent && this.#isLarge) this.#suspect(peer)
        this.#warnIfUnreachable(peer)
        onAnswer()
      })
      .catch(() => {}) // this peer has left
  }

  /**
   * Lists some members whose heartbeats arrive through others, but to which this peer has no path. Those that are
   * `isCertain` have been warned of, and stay listed after they have left. The others may just have stopped.
   */
  unreachable(): { peer: PeerId; name: string | undefined; isCertain: boolean }[] {
    const peers = [...new Set([...this.#withoutPath.keys(), ...this.#view.silent()])]
    return peers
      .filter(peer => !this.#transport.connected().includes(peer))
      .slice(0, UNREACHABLE.mostNamed)
      .map(peer => ({
        peer,
        name: this.#withoutPath.get(peer) ?? this.#view.get(peer)?.name,
        isCertain: this.#withoutPath.has(peer),
      }))
  }

  #warnIfUnreachable(peer: PeerId): void {
    const named = this.#namedUnreachable
    if ((this.#view.silentFor(peer) ?? 0) < UNREACHABLE.ms || this.#transport.connected().includes(peer)) return
    if (named.has(peer) || named.size >= UNREACHABLE.mostNamed) return
    named.add(peer)
    this.#withoutPath.set(peer, this.#view.get(peer)?.name)
    const message = `${this.#view.get(peer)?.name ?? peer} is in the run, but this site cannot reach it, directly or through a member, and so does not count it. Open a TCP port at either site, run \`murmur bootstrap\` where both reach it, or check for --no-relay and --deny`
    warn(this.#telemetry, 'unreachable', message)
  }

  /** Brings the next status forward. */
  #beatWithin(ms: number): void {
    const at = this.#clock.now() + ms
    if (at >= this.#nextBeat) return
    this.#nextBeat = at
    this.#alarm.abort(WOKEN)
  }

  /**
   * Brings the next heartbeat forward by a random amount, so that a new peer gets statuses soon, but not from all peers
   * at once.
   */
  #advanceHeartbeat(): void {
    this.#beatWithin(this.#heartbeatMs * (0.1 + 0.15 * this.#random.next()))
  }

  get #isLarge(): boolean {
    return this.#grows !== undefined && this.#view.size > SMALL_SWARM
  }

  /**
   * Names a peer as a suspect after a random wait. Many members lose a peer at once, and this way only the first few
   * name it.
   */
  #suspect(peer: PeerId): void {
    const { sequence } = this.#view.get(peer) ?? {}
    if (sequence === undefined) return
    const name = (): void => {
      if (!this.#view.suspect({ peer, sequence }, this.#clock.now() + this.#timeoutMs)) return
      if (this.#suspects.length < MOST_SUSPECTS) this.#suspects.push({ peer, sequence })
      this.#beatWithin(0)
    }
    this.#clock.sleep(Math.ceil(this.#heartbeatMs * this.#random.next()), this.#stopped.signal).then(name, () => {}) // this peer has left
  }

  #onSuspect(suspect: NonNullable<Status['suspect']>): void {
    if (suspect.peer === this.#transport.id) this.#advanceHeartbeat()
    else if (this.#view.suspect(suspect, this.#clock.now() + this.#timeoutMs)) this.#alarm.abort(WOKEN)
  }

  /**
   * Sends a newcomer this peer's status early. Its neighbours answer at once, and the others within a quarter of their
   * interval. While a large swarm gossips, the others do not answer early: a peer needs to know all only for the quorum
   * and for the final mean.
   */
  #greet(peer: PeerId): void {
    const { state, step } = this.#own.current
    const isUrgent = this.#isLarge && (this.#needsAll || state === 'lingering')
    const isTraining = this.#isLarge && step > 0 && !isUrgent
    const isNear = (): boolean => {
      const { id } = this.#transport
      return neighboursOf(peer, [id, ...this.#view.ids().filter(each => each !== peer)]).includes(id)
    }
    const ms = this.#interval()
    if (ms === this.#heartbeatMs || this.#transport.connected().includes(peer) || (isTraining && isNear()))
      this.#advanceHeartbeat()
    else if (!isTraining)
      this.#beatWithin(Math.min(ms, isUrgent ? 2 * this.#timeoutMs : ms) * (0.05 + 0.2 * this.#random.next()))
  }

  #interval(): number {
    return this.#grows?.at(this.#clock.now(), this.#view.countAnswering()) ?? this.#heartbeatMs
  }

  async #publish(): Promise<void> {
    this.#intervalMs = this.#interval()
    for (const [peer, beats] of this.#strangers) {
      if (beats === 0 || this.#view.get(peer)) this.#strangers.delete(peer)
      else this.#strangers.set(peer, beats - 1)
    }
    const ms = this.#strangers.size > 0 ? this.#heartbeatMs : this.#intervalMs
    this.#nextBeat = this.#clock.now() + ms * (0.9 + 0.2 * this.#random.next())
    const status = this.#own.next({ startedAt: this.#startedAt, addresses: this.#transport.addresses() })
    status.suspect = this.#suspects.shift()
    if (this.#suspects.length > 0) this.#advanceHeartbeat()
    if (this.#grows) status.intervalMs = Math.round(this.#intervalMs)
    const most = this.#grows?.exchangesFor(this.#view.size) ?? Infinity
    // This takes a random sample, since the newest would always be those with the slowest partner.
    if (status.exchanges && status.exchanges.length > most)
      status.exchanges = this.#random.shuffle(status.exchanges).slice(0, most)
    try {
      await this.#transport.publish(this.#topic, encodeStatus(status))
    } catch (error) {
      if (this.#running) warn(this.#telemetry, 'heartbeat-failed', error)
    }
  }

  readonly #receive: TopicValidator = (from, data) => {
    if (!this.#running || from === this.#transport.id) return 'ignore'
    if (!this.#quota.admits(from)) {
      this.#count('too-many')
      return 'ignore'
    }
    const status = decodeStatus(data)
    if (typeof status === 'string') {
      this.#count(status)
      // Another version is no fault, but this peer cannot vouch for it.
      return status === 'version' ? 'ignore' : 'reject'
    }
    const before = this.#view.get(from)
    const effect = this.#view.receive(from, status, this.#clock.now())
    if (effect === 'stale') {
      this.#count(effect)
      return 'ignore'
    }
    if (effect === 'full') this.#count(effect)
    if (effect === 'joined' || (before && this.#grows && hasForgotten(before, status))) this.#greet(from)
    if (status.suspect && effect !== 'full') this.#onSuspect(status.suspect)
    // This comes first, so that the announcement of a new peer finds its name.
    if (effect !== 'full') this.#onStatus?.(from, status)
    if (effect === 'joined' || effect === 'left') this.#announce(effect, from)
    if (this.#view.get(from) && !(before && sameItems(before.addresses, status.addresses))) {
      this.#transport.learn(from, status.addresses).catch(discard('learning addresses')) // without it the peer is harder to reach, no more
    }
    return this.#relays ? 'accept' : 'ignore'
  }

  #onConnection(peer: PeerId, connected: boolean): void {
    if (connected) {
      this.#view.trust(peer)
      // A way through a relay may take longer to open than a probe waits.
      if (this.#view.silentFor(peer) !== undefined) this.#ask(peer)
      // Most new connections of a large swarm are exchanges between members, which know each other.
      if (this.#view.get(peer)) return
      this.#strangers.set(peer, EAGER_BEATS)
      this.#advanceHeartbeat()
    } else if (this.#isLarge) {
      this.#view.doubt(peer, this.#clock.now(), this.#timeoutMs)
      this.#suspect(peer)
      this.#alarm.abort(WOKEN)
    } else {
      this.#view.doubt(peer, this.#clock.now())
      // The other side doubts this one too, and waits no longer than in a small swarm.
      if (this.#intervalMs > this.#heartbeatMs && this.#view.get(peer)) this.#advanceHeartbeat()
      this.#alarm.abort(WOKEN)
    }
  }

  #count(reason: string): void {
    this.#dropped[reason] = (this.#dropped[reason] ?? 0) + 1
  }

  #announce(change: MembershipChange['change'], peer: PeerId): void {
    const live = this.#view.size + 1
    this.#changes.record({ change, peer, live })
    for (const listener of this.#listeners) listener({ change, peer, live })
  }
}
