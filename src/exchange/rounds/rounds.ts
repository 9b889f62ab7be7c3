import { discard } from '../../core/debug-log.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { ALL_SHARDS, warn } from '../../core/events/telemetry.ts'
import { SMALL_SWARM } from '../../core/mesh/neighbours.ts'
import { settledDeadline } from '../../core/time/deadline.ts'
import { mean } from '../aggregation/aggregation-rule.ts'
import { type AveragerComponents, type AveragingCounters, countOutcome, type ExchangeOutcome } from '../averager.ts'
import { exchangeEvent, failureOf } from '../failure.ts'
import { CompletedRound } from './completed-round.ts'
import { Disputes, disputesTopic } from './disputes.ts'
import { LaterRound, Mailbox } from './mailbox.ts'
import { type PeerGroup, peerGroup } from './peer-group.ts'
import { RollCall } from './roll-call.ts'
import { ROUND_PROTOCOL } from './round-message.ts'
import { StallClock } from './stall-clock.ts'
import { Stragglers } from './stragglers.ts'
import { Waits } from './waits.ts'

export interface RoundsInit {
  /** The protocol id of the streams. @default that of the averaging algorithms */
  protocol?: string
  /** The milliseconds without progress after which an averaging round fails. */
  timeout: number
  /** Largest number of values of a message. */
  longest: number
  counters: AveragingCounters
  /**
   * The fewest members with which a round is of use: with fewer, it ends at once as 'no-partner'. If this is set, a
   * slow member is left out late, and never from a group this small.
   * @default 2
   */
  fewest?: number
}

type RoundsComponents = Pick<
  AveragerComponents,
  | 'transport'
  | 'clock'
  | 'run'
  | 'telemetry'
  | 'aggregate'
  | 'recheck'
  | 'reputation'
  | 'onWait'
  | 'onBrokenRound'
  | 'stragglers'
> & {
  /** The other peers that train. */
  others(): readonly string[]
}

/**
 * The most rounds that a peer skips at once because another one is ahead. Whatever a malicious peer claims, the numbers
 * thus do not run out. Peers that need one that was led too far ahead learn its round from it, and follow.
 */
const MAX_ROUNDS_SKIPPED = 2 ** 20

/** Milliseconds between two checks of the membership view, and the pause after a stream broke. */
const MEMBERSHIP_POLL_MS = 250

/**
 * Milliseconds after which the members of a round are asked whether they are still there. The time doubles after each
 * question. A peer that has completed a message within this time does not ask yet, since all would ask all, and make a
 * long round longer.
 */
const LATE_MS = 2000

/** A member opens streams to at most so many others only to ask them something. */
const ALL_ASKED = 4 * SMALL_SWARM

/**
 * Milliseconds without progress after which a member asks all others whether they are there. Until then it asks only the peer that it
 * waits for, and membership spreads the news of a loss. Among hundreds, only a dispute removes a member that answers but does nothing.
 */
const rollCallMs = (others: number): number =>
  others <= SMALL_SWARM ? LATE_MS : others <= ALL_ASKED ? 15_000 : Infinity

/**
 * How long one peer may hold up a round: `least` milliseconds, or `usual` times as long as the latest rounds took with
 * the training before them, whichever is more. It is at most the share `most` of the timeout, so that the others can
 * get through without that peer.
 */
const PATIENCE = { least: 24_000, usual: 8, most: 3 / 4 }

/** The rate that is assumed for the first round, in values a millisecond: 1 Mb/s in float32. */
const FIRST_RATE = 32

/** One attempt at a round. */
interface Attempt {
  group: PeerGroup
  waits: Waits
  /** Ends the attempt, with the reason. */
  over: AbortController
}

/**
 * Runs averaging rounds, in which all peers that train take part, each when it gets there; the first waits for the
 * last. The members are those of each peer's own membership view: where two views differ, their messages do not match,
 * and both look again until they agree. The number of a round is a logical clock (Lamport 1978): a peer that needs
 * another one and learns that it is in a later round goes there, so a peer that came late or missed a round is soon in
 * step. Only peers that are needed count. A round that fails is tried again under a later number, where the others
 * follow.
 *
 * Members complete a round at different times, and a second attempt would give the slower ones another result. So a member calls `drain`
 * before it leaves the others' views, and no change of the view ends an attempt whose values are still arriving.
 */
export class Rounds {
  readonly #components: RoundsComponents
  readonly #init: RoundsInit
  readonly #mailbox: Mailbox
  readonly #stall: StallClock
  readonly #stragglers: Stragglers | undefined
  readonly #rollCall: RollCall
  readonly #disputes: Disputes
  readonly #stopping = new AbortController()
  /** Peers that messages were sent to or expected from in the round under way. */
  readonly #partners = new Set<string>()
  /** Bytes from and to each peer since its last event. Bytes confirmed late are reported with the next round of the two. */
  readonly #bytes = new Map<string, { sent: number; received: number }>()
  #combined: { signal: AbortSignal; either: AbortSignal } | undefined
  /** The last attempt's members. While the array stays the same, so does all that was derived from it. */
  #group: { others: readonly string[]; members: readonly string[] } | undefined
  #current: Attempt | undefined
  /** The last round, if this peer completed it. */
  #completed: CompletedRound | undefined
  /** Attempts whose receivers all learned that they failed. */
  readonly #announced = new WeakSet<AbortController>()
  #warned = ''
  #next = 1
  /** When the last round was over. */
  #ended = 0
  /** The usual milliseconds from one round to the next, which follow the longest recent ones. */
  #usual: number

  constructor(components: RoundsComponents, init: RoundsInit) {
    this.#components = components
    this.#init = init
    this.#usual = init.longest / FIRST_RATE
    const { protocol = ROUND_PROTOCOL.id } = init
    this.#rollCall = new RollCall(components, protocol, peer => this.#isNeeded(peer))
    this.#disputes = new Disputes(components, {
      topic: disputesTopic(components.run, protocol),
      onComplaint: () => this.#complain(PATIENCE.least / 2),
    })
    this.#stall = new StallClock(components.clock, init)
    this.#stragglers = components.stragglers && new Stragglers(components.stragglers)
    this.#mailbox = new Mailbox(components, {
      protocol,
      longest: init.longest,
      patience: this.#longestWaitMs,
      stall: this.#stall,
      onProgress: peer => this.#current?.group.members.includes(peer) && this.#stall.onProgress(),
      onBytes: (peer, bytes) => this.#countBytes(peer, bytes),
      onOvertaken: (peer, round) => {
        const { group, over } = this.#current ?? {}
        if (group && round > group.round && group.members.includes(peer)) over?.abort(new LaterRound(peer, round))
      },
    })
  }

  async start(): Promise<void> {
    this.#ended = this.#components.clock.now()
    await this.#rollCall.start(this.#stopping.signal)
    await this.#disputes.start()
    await this.#mailbox.start()
  }

  stop(): void {
    this.#stopping.abort(new MurmurError({ code: 'CANCELLED', message: 'this peer is stopping' }))
    this.#mailbox.stop()
  }

  /**
   * Waits until no member is still in the round that this peer has completed. Call it before this peer leaves the
   * others' membership views. It never rejects.
   */
  async drain(signal: AbortSignal): Promise<void> {
    const completed = this.#completed
    if (!completed) return
    this.#completed = undefined
    const cancelled = this.#orStopping(signal)
    await settledDeadline(this.#components.clock, this.#longestWaitMs, 'the end of a round', cancelled, inner =>
      completed.drain(inner),
    ).catch(discard('waiting for slower members'))
  }

  /** Combines a signal with this peer's stopping. That is slow in Node, and one signal usually serves many rounds. */
  #orStopping(signal: AbortSignal): AbortSignal {
    if (this.#combined?.signal !== signal)
      this.#combined = { signal, either: AbortSignal.any([signal, this.#stopping.signal]) }
    return this.#combined.either
  }

  get #longestWaitMs(): number {
    return this.#init.timeout + (this.#components.stragglers?.patienceMs ?? 0)
  }

  /**
   * The number of members that a round would have if it began now. Absent peers are probed again, since no round may
   * come to do that.
   */
  countMembers(): number {
    this.#rollCall.recall(this.#stopping.signal)
    return this.#others().length + 1
  }

  /** Tells all members that this peer will not be in a group with these peers: see `Disputes.refuse`. */
  async exclude(peers: readonly string[], signal: AbortSignal): Promise<void> {
    await this.#disputes.refuse(peers, signal)
  }

  /**
   * Takes part in the next averaging round. Call it after `start`, and only for one round at a time. It never rejects,
   * and resolves with 'no-partner' if this peer trains alone.
   * @param task does the round's work, and returns the root mean square of the change that it is going to make. It runs
   * again from the start if the membership changed meanwhile, and so must have no effect.
   */
  async runRound(task: (group: PeerGroup) => Promise<number>, signal: AbortSignal): Promise<ExchangeOutcome> {
    const { clock } = this.#components
    let distance = 0
    const measured = async (group: PeerGroup) => {
      distance = await task(group)
    }
    const begun = clock.now()
    const { transferMs } = this.#mailbox
    this.#usual = Math.max(this.#usual, begun - this.#ended)
    this.#rollCall.recall(this.#stopping.signal)
    this.#disputes.repeat()
    this.#stall.beginRound(this.#mailbox.bytesTaken)
    this.#stragglers?.beginRound(begun - this.#ended, this.#components.others())
    const cancelled = this.#orStopping(signal)
    let outcome: ExchangeOutcome
    try {
      outcome = await settledDeadline(this.#stall, this.#init.timeout, 'a round', cancelled, inner =>
        this.#attempts(measured, inner),
      )
    } catch (error) {
      outcome = cancelled.aborted ? 'cancelled' : failureOf(error)
      if (outcome === 'broken') this.#components.onBrokenRound?.(error)
      if (isErrorCode(error, 'TOPOLOGY_IMPOSSIBLE')) this.#warn(error.message)
    }
    this.#stragglers?.endRound()
    if (outcome === 'ok') this.#usual = Math.max(this.#usual / 2, clock.now() - this.#ended)
    else this.#completed = undefined
    this.#ended = clock.now()
    const networkMs = Math.min(this.#ended - begun, this.#mailbox.transferMs - transferMs)
    this.#components.onWait?.('networkMs', networkMs)
    this.#components.onWait?.('sitesMs', this.#ended - begun - networkMs)
    this.#mailbox.enter(this.#next, this.#others())
    countOutcome(this.#init.counters, outcome)
    this.#record({ outcome, distance, ms: clock.now() - begun })
    return outcome
  }

  async #attempts(task: (group: PeerGroup) => Promise<void>, signal: AbortSignal): Promise<ExchangeOutcome> {
    let broken = 0
    for (let waits = new Waits(); ; waits = new Waits(waits)) {
      const others = this.#others()
      if (others.length + 1 < (this.#init.fewest ?? 2)) return 'no-partner'
      const failure = await this.#attempt(task, others, waits, signal)
      if (!failure) return 'ok'
      // Attempts that break at once never last until their own roll call.
      if (isErrorCode(failure, 'CHANNEL_BROKEN') && ++broken % (rollCallMs(others.length) / MEMBERSHIP_POLL_MS) === 0)
        this.#rollCall.ask(others, this.#stopping.signal)
      // A round that is out of reach may be one that a peer invented, and what it sent is here already: without a pause, nothing else would run.
      const isInReach = failure instanceof LaterRound && failure.round <= this.#next
      if (!isInReach) await this.#components.clock.sleep(MEMBERSHIP_POLL_MS, signal)
    }
  }

  /**
   * Runs the task once, with the current members. @returns why to try again in another round, if the task did not get
   * through
   */
  async #attempt(
    task: (group: PeerGroup) => Promise<void>,
    others: readonly string[],
    waits: Waits,
    signal: AbortSignal,
  ): Promise<Error | undefined> {
    const { transport, clock, aggregate = mean } = this.#components
    if (this.#group?.others !== others) this.#group = { others, members: [transport.id, ...others].sort() }
    const { members } = this.#group
    const round = this.#next
    this.#mailbox.enter(round, others)
    const over = new AbortController()
    const deliveries = new Map<string, Promise<void>>()
    const group = peerGroup(this.#mailbox, { round, self: transport.id, members, aggregate }, over, (to, sent) => {
      const delivery = sent.then(({ taken }) => taken).catch(error => this.#lost(to, error, over))
      deliveries.set(to, delivery)
    })
    const cancel = () => over.abort(signal.reason)
    signal.addEventListener('abort', cancel, { once: true })
    this.#current = { group, over, waits }
    const watching = this.#endWhenSuperseded(this.#current)
    try {
      await task(this.#noting(this.#current))
      this.#next = round + 1
      this.#disputes.confirm(members)
      // Sites with their own data are all connected anyway. Hundreds of peers that divide one corpus are not.
      const awaited = this.#stragglers || others.length <= ALL_ASKED ? others : [...deliveries.keys()]
      this.#completed = new CompletedRound(
        { clock, mailbox: this.#mailbox, others: () => this.#others() },
        { round, awaited, deliveries },
      )
      return undefined
    } catch (error) {
      const cause: unknown = over.signal.aborted ? over.signal.reason : error
      this.#announced.add(over)
      this.#leave([...deliveries.keys()], cause)
      signal.throwIfAborted()
      if (cause instanceof LaterRound || cause instanceof Superseded) return cause
      if (isErrorCode(cause, 'CHANNEL_BROKEN')) return cause
      throw cause
    } finally {
      this.#current = undefined
      signal.removeEventListener('abort', cancel)
      over.abort(ENDED)
      await watching
    }
  }

  /** Wraps an attempt's group so that it records which peers are needed, and how long each takes. */
  #noting({ group, waits, over }: Attempt): PeerGroup {
    const send: PeerGroup['send'] = async (to, ...message) => {
      await this.#completed?.delivered(to, over.signal)
      await group.send(to, ...message)
    }
    return {
      ...group,
      send: (to, ...message) => {
        this.#partners.add(to)
        return waits.for(to, send(to, ...message))
      },
      receive: (from, ...message) => {
        this.#partners.add(from)
        return waits.for(from, group.receive(from, ...message))
      },
    }
  }

  /** Goes on to a later round, and announces it to the peers that may wait for this one in the round that it leaves. */
  #leave(receivers: readonly string[], cause: unknown): void {
    const later = cause instanceof LaterRound ? cause.round : 0
    this.#next = Math.min(Math.max(later, this.#next + 1), this.#next + MAX_ROUNDS_SKIPPED)
    this.#mailbox.recall(receivers)
    if (!this.#stopping.signal.aborted) this.#mailbox.announceRound(receivers, this.#next)
  }

  /**
   * Handles a message that may not have arrived. Its attempt fails or, if that is over, its receiver learns that it
   * need not wait.
   */
  #lost(to: string, error: unknown, attempt: AbortController): void {
    if (attempt === this.#current?.over) attempt.abort(error)
    else if (!this.#announced.has(attempt) && !this.#stopping.signal.aborted) {
      this.#mailbox.announceRound([to], this.#next)
    }
  }

  /**
   * Watches an attempt, and ends it when the membership view has changed. It probes members that have fallen silent, so
   * that the view does change.
   */
  async #endWhenSuperseded({ group, over, waits }: Attempt): Promise<void> {
    const { clock, transport, recheck } = this.#components
    const begun = clock.now()
    let progress = { done: waits.done, at: begun }
    let patience = LATE_MS
    let askedAt = begun
    let isAnnounced = false
    while (!over.signal.aborted) {
      const slept = clock.now()
      // The sleep rejects only when the attempt is over, which ends this loop.
      await clock.sleep(MEMBERSHIP_POLL_MS, over.signal).catch(() => {})
      if (waits.done > progress.done) progress = { done: waits.done, at: slept }
      if (clock.now() - begun >= patience && clock.now() - progress.at >= LATE_MS) {
        const isLocal = clock.now() - progress.at < rollCallMs(group.members.length - 1)
        recheck((isLocal ? [waits.longest()?.peer ?? []].flat() : group.members).filter(peer => !this.#isNeeded(peer)))
        // Absent ones too: others may have heard from them again.
        if (!isLocal) this.#rollCall.ask(this.#components.others(), this.#stopping.signal)
        patience = 2 * (clock.now() - begun)
      }
      // A member that gives an attempt up tells only those to which it has sent. In a sum by halving, others wait for it too.
      if (group.members.length - 1 > SMALL_SWARM && clock.now() - Math.max(progress.at, askedAt) >= LATE_MS) {
        const { peer } = waits.longest() ?? {}
        if (peer && !over.signal.aborted) this.#mailbox.askRound(peer)
        askedAt = clock.now()
      }
      if (this.#stall.hasMoved(this.#mailbox.bytesTaken) && clock.now() - begun > this.#patience() / 4)
        this.#mailbox.announceProgress(this.#others())
      const [ms, others] = [clock.now() - slept, group.members.filter(peer => peer !== transport.id)]
      if (this.#stragglers && !over.signal.aborted && !isAnnounced && clock.now() - begun >= LATE_MS) {
        isAnnounced = true
        this.#mailbox.announceRound(others, group.round)
      }
      if (
        this.#stragglers?.pass(
          ms,
          others.filter(peer => !this.#mailbox.hasReached(peer, group.round)),
        )
      )
        this.#stall.hold(ms)
      else waits.pass(Math.min(MEMBERSHIP_POLL_MS, this.#stall.pass(ms)))
      this.#complain(this.#patience())
      const { arrivedAt } = this.#mailbox
      const isMoving = arrivedAt >= begun && (clock.now() - arrivedAt < LATE_MS || this.#stall.isMoving)
      if (this.#isSuperseded(others, waits, isMoving)) over.abort(new Superseded())
    }
  }

  /**
   * Whether a change of the view ends an attempt. One whose values are moving may be complete at other members, so it
   * ends only if this peer waits for a member that has gone.
   */
  #isSuperseded(others: readonly string[], waits: Waits, isMoving: boolean): boolean {
    const present = new Set(this.#others())
    const gone = others.filter(peer => !present.has(peer))
    return isMoving ? gone.some(peer => waits.isPending(peer)) : gone.length > 0 || present.size > others.length
  }

  /**
   * Whether a peer is a site that has taken part before. A late answer to one probe must not cost such a site its place
   * in the round.
   */
  #isNeeded(peer: string): boolean {
    return this.#stragglers !== undefined && this.#mailbox.hasReached(peer, 1)
  }

  /** The other peers that take part, as far as this one knows. */
  #others(): readonly string[] {
    return this.#disputes.without(this.#rollCall.present(this.#components.others()))
  }

  /** Complains of a peer that has held up the round for so long, if one has. */
  #complain(ms: number): void {
    if (!this.#current) return
    const { group, waits } = this.#current
    if (group.members.length <= (this.#init.fewest ?? 0)) return
    const wait = waits.longest()
    if (wait && wait.ms >= ms) this.#disputes.complain({ accused: wait.peer, round: group.round, done: waits.done })
  }

  #patience(): number {
    const { timeout } = this.#init
    if (this.#init.fewest) return PATIENCE.most * timeout
    return Math.min(PATIENCE.most * timeout, Math.max(PATIENCE.least, PATIENCE.usual * this.#usual))
  }

  /** Warns once of each impossible topology, since the next round fails in the same way. */
  #warn(message: string): void {
    if (message === this.#warned) return
    this.#warned = message
    warn(this.#components.telemetry, 'topology-impossible', message)
  }

  #countBytes(peer: string, { sent, received }: { sent: number; received: number }): void {
    const { counters } = this.#init
    const soFar = this.#bytes.get(peer) ?? { sent: 0, received: 0 }
    this.#bytes.set(peer, { sent: soFar.sent + sent, received: soFar.received + received })
    counters.bytesSent += sent
    counters.bytesReceived += received
  }

  /**
   * Whether this peer is reported as the initiator towards a partner. In a round neither is first, so they take turns,
   * and their exchange counts once.
   */
  #initiates(round: number, partner: string): boolean {
    return this.#components.transport.id < partner === (round % 2 === 0)
  }

  #record(result: { outcome: ExchangeOutcome; distance: number; ms: number }): void {
    const round = this.#next - 1
    for (const partner of this.#partners) {
      if (result.outcome === 'ok') this.#components.reputation.delivered(partner)
      const { sent, received } = this.#bytes.get(partner) ?? { sent: 0, received: 0 }
      this.#bytes.delete(partner)
      const role = this.#initiates(round, partner) ? 'initiator' : 'responder'
      const subject = { id: `round-${round}`, partner, shard: ALL_SHARDS }
      this.#components.telemetry.record(
        exchangeEvent({ role, ...subject, weight: 1, bytesSent: sent, bytesReceived: received, ...result }),
      )
    }
    this.#partners.clear()
    const others = this.#others()
    for (const peer of this.#bytes.keys()) if (!others.includes(peer)) this.#bytes.delete(peer)
  }
}

/** Ends an attempt because the membership view has changed. The next attempt takes the peers that train now. */
class Superseded extends Error {
  override readonly name = 'Superseded'
}

/** Why an attempt's leftover work stops. Making an error anew in every round would cost more than a small round's sums. */
const ENDED = new DOMException('The attempt has ended', 'AbortError')
