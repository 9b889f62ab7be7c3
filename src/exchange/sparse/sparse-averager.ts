import { discard } from '../../core/debug-log.ts'
import type { Delivery } from '../../core/delivery.ts'
import { MurmurError } from '../../core/errors.ts'
import { LOGS, type LogCounts, updatesIn } from '../../core/log-counts.ts'
import type { LongSource, LongVector, RangeHash } from '../../core/long-vector.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { Averager, AveragerComponents, AveragingCounters, ExchangeOutcome, SharedModel } from '../averager.ts'
import { ExchangeRefused } from '../failure.ts'
import { Agreement } from './agreement.ts'
import { Feeds } from './feeds.ts'
import { branchesOf, Gaps } from './gaps.ts'
import { Inbox, type SparseState } from './inbox.ts'
import { Influence } from './influence.ts'
import { copyModelAt } from './model-at.ts'
import { type Holdings, requestSchema, SILENCE_MS, SPARSE_PROTOCOL, whileMoving } from './protocol.ts'
import { Publisher } from './publisher.ts'
import { cutRanges, rangeLength } from './ranges.ts'
import { Schedule } from './schedule.ts'
import { SharedSum, type SparseComponents, storedBytes } from './shared-sum.ts'
import { Traffic } from './traffic.ts'
import { UpdateBound } from './update-bound.ts'

const MS = {
  /** Half of the time between two questions about a random partner's holdings. */
  gossip: 2000,
  /** The wait for a joiner's heartbeat, after it has asked for the model. */
  joiner: 10_000,
  /** The wait for the last updates to arrive when a site leaves. */
  leave: 600,
  /** The pause until a site looks for a fork again. It doubles each time that the site's updates were refused. */
  fork: 5000,
  /** The time between two checks of who is still there, during a wait. */
  look: 250,
}

/** The final flush may take this share of the time of training, within these milliseconds. */
const FLUSH = { share: 0.1, leastMs: 20_000, mostMs: 120_000 }

/** Delivery is not reported before this many steps, in which little is delivered on any link. */
const DELIVERY_STEPS = 30

/** The number of periods by which publishing may fall behind before a paced site waits for it. */
const MOST_LAG = 2

/**
 * The bytes that `sparse` needs for a model of this length: the shared model, the unsent change, stored updates and
 * seven buffers of a range.
 */
export const sparseBytes = (length: number): number =>
  6 * length + storedBytes(length) + 7 * 4 * Math.ceil(rangeLength(length))

/**
 * The shared model's relation to the trainer, which publishes nothing until another site comes.
 * - `current`: the shared model has just been reset.
 * - `held-for-joiner`: the trainer has moved on, but a joiner may just have got the shared model as it is.
 * - `outdated`: the trainer has moved on, and the shared model will start again from there.
 * - `partnered`: the trainer has trained beside another site. A large model's first update takes long, and a missed
 * heartbeat must not fork the model meanwhile.
 */
type SharingState = 'current' | 'held-for-joiner' | 'outdated' | 'partnered'

/**
 * Runs `sparse` averaging at one site. All sites hold one *shared model*: the start plus every update that any site has
 * published. This class connects the objects that send updates (`Publisher`, `Feeds`), receive them (`Inbox`), fetch
 * missed ones (`Gaps`) and settle the final model (`Agreement`). Unlike other averagers it can start again after
 * `stop`, because it holds the shared model.
 */
export class SparseAverager implements Averager, SharedModel {
  readonly hosts: readonly string[]
  readonly counters: AveragingCounters
  readonly shared: SharedModel = this
  final: SharedModel['final']
  isForked = false
  readonly #c: SparseComponents & SparseState
  readonly #feeds: Feeds
  readonly #publisher: Publisher
  readonly #inbox: Inbox
  readonly #gaps: Gaps
  readonly #agreement: Agreement
  /** The open streams, by kind and site. A site has one of each kind, so a new one ends the former. */
  readonly #streams = new Map<string, AbortController>()
  #running: AbortController | undefined
  #isServing = false
  #isClosed = false
  #state: SharingState = 'outdated'
  #resetting: Promise<void> | undefined
  /** Whether most sites refuse one of this site's updates, which blocks all later ones of its log. */
  #isRefused = false
  #steps = 0
  #firstStepAt: number | undefined
  /** The schedule's state at the last step, since the final flush says nothing about training. */
  #lastSchedule: Schedule['state'] | undefined
  /** When the model was last copied for a joiner. */
  #lentAt = -Infinity
  #forks = { refusals: 0, nextAt: 0 }

  /** @throws MurmurError `USAGE` unless the peer hosts the whole model */
  constructor(given: AveragerComponents, settings: Record<'every' | 'outerLearningRate', number | 'auto'>) {
    const { shards, tensors = shards.map(shard => ({ ...shard, shape: [shard.length] })) } = given
    const components = { ...given, ranges: cutRanges(tensors), sites: () => given.partners(shards[0]!.name) }
    const sum = new SharedSum(components)
    if (shards.reduce((total, { length }) => total + length, 0) !== sum.values.length)
      throw new MurmurError({ code: 'USAGE', message: 'sparse averaging needs every peer to host the whole model' })
    const [traffic, bound] = [new Traffic(components), new UpdateBound(components.ranges.length)]
    this.#feeds = new Feeds(components, sum, traffic)
    const influence = new Influence({ ...components, sum }, settings.outerLearningRate)
    const schedule = new Schedule({ ...components, sum, feeds: this.#feeds }, settings.every)
    this.#c = { ...components, sum, traffic, bound, influence, schedule }
    this.hosts = shards.map(({ name }) => name)
    this.counters = traffic.counters
    this.#publisher = new Publisher({ ...this.#c, feeds: this.#feeds })
    this.#inbox = new Inbox(this.#c, () => this.#publisher.advance())
    this.#gaps = new Gaps({ ...this.#c, inbox: this.#inbox })
    const own = { holdings: () => this.#holdings(), idle: () => this.#publisher.idle() }
    this.#agreement = new Agreement({ ...this.#c, ...own, gaps: this.#gaps })
  }

  get isBehindTrainer(): boolean {
    return this.#isOutdated || (this.#state === 'held-for-joiner' && !this.#isShared)
  }

  get delivery(): Delivery | undefined {
    const { delivered } = this.#publisher
    if (delivered === undefined || (this.#steps < DELIVERY_STEPS && !this.#lastSchedule)) return undefined
    return { ...(this.#lastSchedule ?? this.#c.schedule.state), delivered: delivered * this.#feeds.confirmedShare }
  }

  get #isOutdated(): boolean {
    return this.#state === 'outdated'
  }

  /** Whether other sites may hold this shared model too, so that it must not start again from the trainer. */
  get #isShared(): boolean {
    return !this.#isOutdated && (this.#state === 'partnered' || updatesIn(this.#c.sum.version) > 0)
  }

  async start(): Promise<void> {
    await this.#renew()
    this.#running = new AbortController()
    this.#gossip(this.#running.signal).catch(discard('comparing holdings')) // it throws when the averager stops
    if (this.#isServing) return
    this.#isServing = true
    await this.#c.transport.handle(SPARSE_PROTOCOL.id, (channel, signal) => this.#answer(channel, signal))
  }

  /**
   * Stops publishing and taking updates. The site still answers questions about the model, which other sites need until
   * they have ended too.
   */
  async stop(signal: AbortSignal): Promise<void> {
    this.#running?.abort('stopped')
    this.#running = undefined
    await this.#publisher.idle()
    await this.#await(() => this.#feeds.isDrained, MS.leave, signal)
    this.#feeds.follow([])
  }

  onStep(step: number): void {
    const { sites, joining, clock } = this.#c
    if (!this.#running || this.#resetting) return
    this.#publisher.step = step
    this.#firstStepAt ??= clock.now()
    if (sites().length === 0 && !joining?.() && !this.#isShared) {
      this.#state = this.#isOutdated || clock.now() > this.#lentAt + MS.joiner ? 'outdated' : 'held-for-joiner'
    } else if (this.#isOutdated)
      this.#renew().catch(discard('renewing the shared model')) // the trainer reports its own failure
    else {
      if (sites().length > 0) this.#state = 'partnered'
      this.#feeds.follow(sites())
      this.#steps++
      this.#publisher.onStep(step)
    }
  }

  /** Publishes all ranges, whichever shard is asked for. */
  async exchange(): Promise<ExchangeOutcome> {
    if (!this.#running) return 'cancelled'
    await this.#publishAll(this.#running.signal)
    return this.#c.sites().length === 0 ? 'no-partner' : this.#feeds.isDrained ? 'ok' : 'timed-out'
  }

  async flush(signal: AbortSignal, mostMs = Infinity): Promise<void> {
    const { clock, schedule } = this.#c
    const began = clock.now()
    const ms = Math.min(
      mostMs,
      FLUSH.mostMs,
      Math.max(FLUSH.leastMs, FLUSH.share * (began - (this.#firstStepAt ?? began))),
    )
    this.#lastSchedule = schedule.state
    await this.#publishAll(signal)
    if (!this.#running || this.#resetting || !this.#isShared || this.#feeds.usualBacklog > 0) return
    await this.#await(() => !this.#publisher.flushRest(), ms, signal)
    await this.#publishAll(signal)
  }

  async #publishAll(signal: AbortSignal): Promise<void> {
    if (!this.#running || this.#isOutdated || this.#resetting || (this.#c.sites().length === 0 && !this.#isShared))
      return
    this.#publisher.flush()
    const { step } = this.#publisher
    // Once training goes on, there is always more to publish.
    await this.#await(
      () => this.#publisher.step > step || (this.#publisher.isIdle && this.#feeds.isDrained),
      4 * SILENCE_MS,
      signal,
    )
  }

  overdue(steps: number, signal: AbortSignal): Promise<void> | undefined {
    if (this.#publisher.lag <= Math.max(steps, MOST_LAG * this.#c.schedule.period)) return undefined
    return this.#await(() => this.#publisher.lag === 0, SILENCE_MS, signal)
  }

  async reset(version?: LogCounts, values?: LongSource): Promise<void> {
    this.#feeds.follow([])
    this.final = undefined
    this.#resetting = this.#publisher.idle().then(() => this.#c.sum.reset(version, values))
    await this.#resetting.finally(() => {
      this.#resetting = undefined
    })
    this.#publisher.forget()
    this.#state = 'current'
    this.#steps = 0
    this.#isRefused = false
  }

  copy(into: LongVector): Promise<LogCounts> {
    return this.#c.sum.copy(into)
  }

  hashesAt(version: LogCounts): readonly RangeHash[] | undefined {
    return this.#c.sum.hashes.get(version)
  }

  copyAt(into: LongVector, version: LogCounts | undefined, signal: AbortSignal): Promise<LogCounts> {
    return copyModelAt(this.#c, into, version, signal)
  }

  async lend(into: LongVector): Promise<LogCounts> {
    if (this.isBehindTrainer) this.#state = 'outdated'
    await this.#renew()
    this.#lentAt = this.#c.clock.now()
    return await this.copy(into)
  }

  async branches(sites: readonly PeerId[], signal: AbortSignal): Promise<PeerId[][]> {
    const { id } = this.#c.transport
    this.isForked = false
    await this.#renew()
    const survey = await this.#gaps.survey(sites, signal)
    return branchesOf(this.#isRefused ? survey : survey.set(id, this.#holdings()))
  }

  async catchUp(step: number, signal: AbortSignal): Promise<PeerId[]> {
    const { transport, sites, sum } = this.#c
    this.#publisher.step = step
    await this.#renew()
    const all = await this.#gaps.survey(sites(), signal)
    const own = branchesOf(new Map(all).set(transport.id, this.#holdings())).find(each => each.includes(transport.id))!
    const survey = new Map([...all].filter(([site]) => own.includes(site)))
    const slow = await this.#gaps.fillFromAll(survey, signal)
    await this.#publisher.followAll()
    return [...survey.keys()]
      .filter(site => slow.length > 0 && updatesIn(survey.get(site)!) > updatesIn(sum.version))
      .sort((a, b) => Number(slow.includes(a)) - Number(slow.includes(b)))
  }

  async agree(sites: () => readonly PeerId[], waitMs: number, signal: AbortSignal): ReturnType<SharedModel['agree']> {
    await this.stop(signal)
    if (this.isBehindTrainer) this.#state = 'outdated'
    await this.#renew()
    this.#isClosed = true
    const agreed = await this.#agreement.agree(sites, waitMs, signal)
    this.final = { parameters: this.#c.sum.values, version: this.#c.sum.version, holders: this.#agreement.holders }
    return agreed
  }

  /** Waits for a reset under way, or starts an outdated shared model again from wherever this site has got to alone. */
  async #renew(): Promise<void> {
    await (this.#resetting ?? (this.#isOutdated && this.reset()))
  }

  #holdings(): Holdings {
    const { version, store } = this.#c.sum
    const offered = Object.keys(version.counts).slice(-LOGS.offered)
    const kept = Object.fromEntries(offered.flatMap(log => (store.kept[log] ? [[log, store.kept[log]]] : [])))
    return { ...version, kept, step: this.#publisher.step, isClosed: this.#isClosed }
  }

  async #answer(channel: Channel, outer: AbortSignal): Promise<void> {
    const request = await whileMoving(this.#c, channel, outer, inner => receiveMessage(channel, requestSchema, inner))
    if (request.run !== this.#c.run) throw new ExchangeRefused('mismatch')
    await this.#renew()
    if (request.type === 'holdings')
      return await whileMoving(this.#c, channel, outer, inner =>
        sendMessage(channel, this.#agreement.vote ?? this.#holdings(), inner),
      )
    const [key, over] = [`${request.type} ${channel.peer}`, new AbortController()]
    this.#streams.get(key)?.abort(new ExchangeRefused('cancelled'))
    this.#streams.set(key, over)
    const signal = AbortSignal.any([outer, over.signal])
    try {
      if (request.type === 'fill') await this.#gaps.answerFill(channel, request, signal)
      else if (request.type === 'repair') await this.#agreement.answerRepair(channel, signal)
      else if (this.#running)
        await this.#inbox.answerFeed(channel, request, AbortSignal.any([signal, this.#running.signal]))
    } finally {
      if (this.#streams.get(key) === over) this.#streams.delete(key)
    }
  }

  /** Asks a random site for its holdings every few seconds, to detect forks and to fetch updates that went missing. */
  async #gossip(signal: AbortSignal): Promise<never> {
    const { clock, random, sites, sum } = this.#c
    for (;;) {
      await clock.sleep(MS.gossip, signal, { ref: false })
      if (sites().length === 0) continue
      const partner = sites()[random.integer(sites().length)]!
      await this.#renew()
      signal.throwIfAborted()
      this.#feeds.follow(sites())
      this.#publisher.advance()
      const holdings = (await this.#gaps.survey([partner], signal)).get(partner)
      if (!holdings) continue
      this.#lookForFork(partner, holdings)
      // Most of what the partner has in addition is still on its way from the authors.
      const before = { ...sum.version.counts }
      await clock.sleep(MS.gossip, signal, { ref: false })
      await this.#gaps.fill(
        partner,
        this.#gaps.offered(holdings).filter(log => sum.count(log) === (before[log] ?? 0)),
        signal,
      )
    }
  }

  #lookForFork(partner: PeerId, holdings: Holdings): void {
    const { transport, sites, clock } = this.#c
    if (this.isForked || clock.now() < this.#forks.nextAt) return
    this.#isRefused = 2 * this.#feeds.refusing.length > sites().length
    this.isForked =
      this.#isRefused || branchesOf(new Map([[partner, holdings]]).set(transport.id, this.#holdings())).length > 1
    if (this.isForked)
      this.#forks.nextAt = clock.now() + MS.fork * 2 ** (this.#isRefused ? Math.min(8, this.#forks.refusals++) : 0)
  }

  /** Waits up to `ms` for a condition, and goes on publishing while no steps are made. It never rejects. */
  async #await(isDone: () => boolean, ms: number, signal: AbortSignal): Promise<void> {
    const { clock, sum, sites } = this.#c
    for (const end = clock.now() + ms; !signal.aborted && clock.now() < end; await sum.changed.wait(MS.look, signal)) {
      if (this.#running) this.#feeds.follow(sites())
      this.#publisher.advance()
      if (isDone()) return
    }
  }
}
