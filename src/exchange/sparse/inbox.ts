import { MurmurError } from '../../core/errors.ts'
import type { LogCounts } from '../../core/events/log-counts.ts'
import { remember } from '../../core/math/remember.ts'
import { sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import type { Influence } from './influence.ts'
import { type Request, receiveUpdate, sendBytes, signedBytes, TAKEN, whileMoving } from './protocol.ts'
import type { Schedule } from './schedule.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'
import type { Traffic } from './traffic.ts'
import { decodeUpdate, type Update } from './update.ts'
import { growthOver, isPlausible, type UpdateBound } from './update-bound.ts'
import { type Log, logOf, type SignedUpdate } from './update-store.ts'

/**
 * The milliseconds for which an update that seems too large waits before it is refused. The other sites' updates, by
 * which its author bounded it, may still be under way.
 */
const DOUBT_MS = 5000

/**
 * The most updates of one range of the model, for each site, that may be pending: accepted, but still in coded form.
 * Further ones wait until the range is folded, which adds the pending ones to its values.
 */
const MOST_PENDING = 8

const MOST_SITES = 256

/** The objects that the classes of `sparse` averaging share at one site. */
export interface SparseState {
  sum: SharedSum
  bound: UpdateBound
  influence: Influence
  schedule: Schedule
  traffic: Traffic
}

/**
 * Receives the other sites' sparse updates. It checks each one's signature, order and size, and adds it to the shared
 * model exactly once.
 */
export class Inbox {
  /** Whether this site takes merged updates at present, and so no others. */
  takesMerged = false
  /** For each site: its log, and that log's length when the site last opened a feed. */
  readonly #announced = new Map<PeerId, { log: string; count: number }>()
  readonly #c: SparseComponents & SparseState
  readonly #onUpdate: () => void

  constructor(components: SparseComponents & SparseState, onUpdate: () => void) {
    this.#c = components
    this.#onUpdate = onUpdate
  }

  /** Whether updates that a site published while it was out of reach have yet to arrive. */
  lacksBacklogOf(site: PeerId): boolean {
    const announced = this.#announced.get(site)
    return announced !== undefined && this.#c.sum.count(announced.log) < announced.count
  }

  /** Takes updates from their author, until the stream ends. */
  async answerFeed(
    channel: Channel,
    { base, session, published = 0 }: Request<'feed'>,
    signal: AbortSignal,
  ): Promise<void> {
    const { sum } = this.#c
    // `base` is a hash of the parameters to which the updates are added.
    if (base !== sum.version.base) throw new ExchangeRefused('mismatch')
    const log = logOf({ author: channel.peer, session })
    const from = sum.count(log.id)
    if (this.takesMerged)
      return await whileMoving(this.#c, channel, signal, inner =>
        sendMessage(channel, { from, takesMerged: true }, inner),
      )
    remember(this.#announced, channel.peer, { log: log.id, count: published }, MOST_SITES)
    const reply = (answer: number): Promise<void> =>
      whileMoving(this.#c, channel, signal, inner => sendBytes(channel, Uint8Array.of(answer), inner))
    await whileMoving(this.#c, channel, signal, inner => sendMessage(channel, { from }, inner))
    try {
      await this.receive(channel, { log, from, count: Infinity, onTaken: () => reply(TAKEN) }, signal)
    } catch (error) {
      if (failureOf(error) !== 'too-far') throw error
      await reply(0)
    }
  }

  /** Takes consecutive updates of one log, from any site. */
  async receive(
    channel: Channel,
    { log, from, count, onTaken }: { log: Log; from: number; count: number; onTaken?(): Promise<void> },
    signal: AbortSignal,
  ): Promise<void> {
    const tally = this.#c.traffic.open('responder', channel)
    try {
      for (let number = from; number < from + count; number++) {
        const bytes = await whileMoving(this.#c, channel, signal, inner => receiveUpdate(this.#c, channel, inner))
        await this.#take({ ...bytes, log, number }, channel.peer, signal)
        await onTaken?.()
        tally.count({ log, number })
        await this.#c.clock.turn() // a backlog arrives at once, and would hold up heartbeats for seconds
      }
    } catch (error) {
      const outcome = failureOf(error)
      if (outcome === 'invalid' || (outcome === 'too-far' && channel.peer === log.author)) tally.end(outcome)
      throw error
    } finally {
      tally.end('ok')
    }
  }

  /**
   * Takes a merged update. No author has signed it, so this site has only its sender's word, as when it fetches a model.
   * @param init the counts that the update stands for, and the version object of the model that it is meant for
   */
  async takeMerged(
    body: Uint8Array,
    { counts, version }: { counts: LogCounts['counts']; version: object },
    signal: AbortSignal,
  ): Promise<void> {
    const { sum, bound, ranges, clock, sites } = this.#c
    const update = await decodeUpdate(body, ranges, clock, sum.simd)
    if (!isPlausible(update, sum.norm)) throw new ExchangeRefused('too-far')
    while (!this.#hasRoomFor(update) && !signal.aborted) await sum.changed.wait(DOUBT_MS, signal)
    signal.throwIfAborted()
    if (version !== sum.version) throw new ExchangeRefused('mismatch')
    // The size is that of one author's update, and this site's own are bounded by it.
    for (const site of sites()) bound.note(site, { ...update, chunks: [] }, false)
    sum.addMerged(update, counts)
    this.#onUpdate()
  }

  #hasRoomFor({ part }: Update): boolean {
    const { sum, sites } = this.#c
    return sum.pending[part.index]!.length < MOST_PENDING * (1 + sites().length)
  }

  async #take(signed: SignedUpdate, sender: PeerId, signal: AbortSignal): Promise<void> {
    const { sum, bound, influence, schedule, transport, clock, run, ranges, sites } = this.#c
    const { version } = sum
    const { id, author } = signed.log
    if (this.takesMerged) throw new ExchangeRefused('busy')
    if (signed.number < sum.count(id)) return
    const isForged =
      (await transport.signatures?.verify(author, signedBytes(run, version.base, signed), signed.signature)) === false
    if (isForged || id === sum.own.id)
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: `Peer ${sender} sent an update that its author did not sign`,
      })
    const update = await decodeUpdate(signed.body, ranges, clock, sum.simd)
    // The size bound divides by `scale`, so an author may claim no more than an honest site can have.
    update.scale = Math.min(update.scale, influence.largestFactor * growthOver(schedule.longestPeriod))
    const init = { isRelayed: sender !== author, isFirst: signed.number === 0, modelNorm: sum.norm }
    for (const end = clock.now() + DOUBT_MS; ; await sum.changed.wait(DOUBT_MS, signal)) {
      signal.throwIfAborted()
      if (this.takesMerged) throw new ExchangeRefused('busy')
      if (signed.number < sum.count(id)) return
      if (version !== sum.version || signed.number > sum.count(id)) throw new ExchangeRefused('mismatch')
      bound.meet([transport.id, ...sites()])
      const isAdmitted = bound.admits(author, update, init)
      if (isAdmitted && this.#hasRoomFor(update)) break
      if (!isAdmitted && clock.now() >= end) throw new ExchangeRefused('too-far')
    }
    bound.note(author, update, init.isFirst)
    sum.add(signed, update)
    this.#onUpdate()
  }
}
