import { discard } from '../../core/debug-log.ts'
import { usage } from '../../core/errors.ts'
import { type Delivery, LONGEST_FLUSH_MS } from '../../core/events/delivery.ts'
import { LOGS, type LogCounts, updatesIn } from '../../core/events/log-counts.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { LongSource, LongVector, RangeHash } from '../../core/vectors/long-vector.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type {
  Averager,
  AveragerComponents,
  AveragingCounters,
  ExchangeOutcome,
  FlushInit,
  LinkPacing,
  SharedModel,
} from '../averager.ts'
import { ExchangeRefused } from '../failure.ts'
import { Absences } from './absences.ts'
import { Agreement } from './agreement.ts'
import { Feeds } from './feeds.ts'
import { branchesOf, Gaps } from './gaps.ts'
import { Inbox, type SparseState } from './inbox.ts'
import { Influence } from './influence.ts'
import { MergedReceiver } from './merged-receiver.ts'
import { MergedSender } from './merged-sender.ts'
import { copyModelAt } from './model-at.ts'
import { type Holdings, MOST_SLOW, requestSchema, SILENCE_MS, SPARSE_PROTOCOL, whileMoving } from './protocol.ts'
import { Publisher } from './publisher.ts'
import { cutRanges, rangeLength } from './ranges.ts'
import { RoundedModel } from './rounded-model.ts'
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

/**
 * The final flush may take this share of the time of training, within these milliseconds, or longer where the steps have
 * waited for this site's link. Where they have not, as for one slow link among fast ones, and less than `delivered` of the
 * site's change has reached the model by then, a run of under `shortSteps` goes on up to `LONGEST_FLUSH_MS`.
 */
const FLUSH = { share: 0.1, leastMs: 20_000, mostMs: 120_000, delivered: 0.9, shortSteps: 1000 }

/**
 * While a site is missing, the store shrinks to the bytes of the model, since a site that lacks more gets the model
 * sooner. But what the link carries in `ms` always stays, because a replay loses no work, and so do the updates of
 * that time or of `passes` over the model, which may be under way.
 */
const REPLAYED = { ms: 10_000, passes: 4 }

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
 * missed ones (`Gaps`), merge them for a slow link (`MergedSender`, `MergedReceiver`) and settle the final model (`Agreement`). Unlike other averagers it can start again after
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
  readonly #absences: Absences
  readonly #agreement: Agreement
  readonly #rounded: RoundedModel
  readonly #merged: { sender: MergedSender; receiver: MergedReceiver }
  /** The open streams, by kind and site. A site has one of each kind, so a new one ends the former. */
  readonly #streams = new Map<string, AbortController>()
  #running: AbortController | undefined
  #isServing = false
  #isClosed = false
  #state: SharingState = 'outdated'
  #resetting: Promise<void> | undefined
  /** Whether most sites refuse one of this site's updates, which blocks all later ones of its log. */
  #isRefused = false
  /** Whether the site has just fetched a rounded model. Feeds then bring the later updates while it trains. */
  #isHurried = false
  #steps = 0
  #firstStepAt: number | undefined
  /** The figures at the last step, since the final flush says nothing about training. */
  #lastState: Omit<Delivery, 'delivered'> | undefined
  /** The most other sites that were ever present. */
  #mostSites = 0
  /** When the model was last copied for a joiner. */
  #lentAt = -Infinity
  #forks = { refusals: 0, nextAt: 0 }

  /** @throws MurmurError `USAGE` unless the peer hosts the whole model */
  constructor(given: AveragerComponents, settings: Record<'every' | 'outerLearningRate', number | 'auto'>) {
    const { shards, tensors = shards.map(shard => ({ ...shard, shape: [shard.length] })) } = given
    const components = { ...given, ranges: cutRanges(tensors), sites: () => given.partners(shards[0]!.name) }
    const sum = new SharedSum(components)
    if (shards.reduce((total, { length }) => total + length, 0) !== sum.values.length)
      throw usage('sparse averaging needs every peer to host the whole model')
    const [traffic, bound] = [new Traffic(components), new UpdateBound(components.ranges.length)]
    const canMerge = async (site: PeerId, signal: AbortSignal): Promise<boolean> => {
      const holdings = (await this.#gaps.survey([site], signal)).get(site)
      if (holdings) this.#lookForFork(site, holdings)
      return holdings !== undefined && !this.#isForkOf(site, holdings)
    }
    this.#feeds = new Feeds({ ...components, canMerge }, sum, traffic)
    this.#absences = new Absences({ ...components, sum })
    const influence = new Influence({ ...components, sum, absences: this.#absences }, settings.outerLearningRate)
    const schedule = new Schedule({ ...components, sum, feeds: this.#feeds }, settings.every)
    this.#c = { ...components, sum, traffic, bound, influence, schedule }
    this.hosts = shards.map(({ name }) => name)
    this.counters = traffic.counters
    this.#publisher = new Publisher({ ...this.#c, feeds: this.#feeds })
    this.#inbox = new Inbox(this.#c, () => this.#publisher.advance())
    this.#gaps = new Gaps({ ...this.#c, inbox: this.#inbox })
    const receiver = new MergedReceiver({ ...this.#c, inbox: this.#inbox, gaps: this.#gaps })
    this.#merged = { sender: new MergedSender(this.#c), receiver }
    this.#rounded = new RoundedModel({ ...this.#c, lend: into => this.lend(into) })
    const own = { holdings: () => this.#holdings(), idle: () => this.#publisher.idle() }
    this.#agreement = new Agreement({ ...this.#c, ...own, gaps: this.#gaps })
  }

  get isBehindTrainer(): boolean {
    return this.#isOutdated || (this.#state === 'held-for-joiner' && !this.#isShared)
  }

  get delivery(): Delivery | undefined {
    const { delivered } = this.#publisher
    if (delivered === undefined || (this.#steps < DELIVERY_STEPS && !this.#lastState)) return undefined
    return { ...(this.#lastState ?? this.#training), delivered: delivered * this.#feeds.confirmedShare }
  }

  get pacing(): LinkPacing | undefined {
    return this.#c.schedule.pace.pacing
  }

  get isInexact(): boolean {
    return this.#c.sum.version.isInexact ?? false
  }

  lacksBacklogOf(site: PeerId): boolean {
    return this.#inbox.lacksBacklogOf(site)
  }

  get #training(): Omit<Delivery, 'delivered'> {
    const { schedule, transport } = this.#c
    const lateSteps = (this.#publisher.waitedSteps ?? 0) + this.#feeds.transitMs / schedule.stepMs
    const merged = this.#inbox.takesMerged && ({ takesMerged: true, limit: 'link', limitedBy: transport.id } as const)
    return { ...schedule.state, lateSteps, ...merged }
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
    this.#isHurried = false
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
    // An update may wait for the end of a step, which a user's loop need never reach.
    await abortable(this.#publisher.idle(), signal).catch(discard('waiting for the updates under way'))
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
      this.#limitReplay()
    }
  }

  /** Drops the updates that a missing site would take too long to replay. It then finds a fork, and fetches a model. */
  #limitReplay(): void {
    const { sum, sites, ranges, joining, schedule } = this.#c
    const { bytesPerMs = Infinity } = this.#feeds
    this.#mostSites = Math.max(this.#mostSites, sites().length)
    const passes = Math.max(REPLAYED.passes, REPLAYED.ms / (schedule.stepMs * schedule.period))
    const underWay = passes * ranges.length * (1 + sites().length)
    // From now on this site counts in full, so its backlog would outweigh the majority if that came back.
    if (this.#absences.onStep()) sum.store.trim(0, sites().length > 0 ? underWay : 0)
    // A site that is fetching the model needs all updates since, and so does one whose feed has stalled.
    if (sites().length === this.#mostSites || joining?.() || this.#feeds.hasBacklog) return
    sum.store.trim(Math.max(sum.values.byteLength, REPLAYED.ms * bytesPerMs), underWay)
  }

  /** Publishes all ranges, whichever shard is asked for. */
  async exchange(): Promise<ExchangeOutcome> {
    if (!this.#running) return 'cancelled'
    await this.#publishAll(this.#running.signal)
    return this.#c.sites().length === 0 ? 'no-partner' : this.#feeds.isDrained ? 'ok' : 'timed-out'
  }

  async flush(signal: AbortSignal, mostMs = Infinity, init: FlushInit = {}): Promise<void> {
    const { clock, schedule } = this.#c
    const began = clock.now()
    const share = FLUSH.share * (began - (this.#firstStepAt ?? began))
    const wasPaced = !init.isUrgent && this.pacing !== undefined && !schedule.pace.isLeftBehind(schedule.stepMs)
    const ms = Math.min(mostMs, wasPaced ? LONGEST_FLUSH_MS : FLUSH.mostMs, Math.max(FLUSH.leastMs, share))
    const sendRest = (limitMs: number): Promise<void> => {
      const isDone = (): boolean => {
        // `Publisher.delivered` would stop short of the end, since the flush leaves the outer learning rate out.
        init.onWait?.({ delivered: Math.max(0, 1 - this.#publisher.remainder), waitedMs: clock.now() - began })
        return !this.#publisher.flushRest()
      }
      return this.#await(isDone, limitMs, signal)
    }
    this.#lastState = this.#training
    await this.#publishAll(signal)
    if (!this.#running || this.#resetting || !this.#isShared || this.#feeds.usualBacklog > 0) return
    await sendRest(ms)
    const { step, delivered = 1 } = this.#publisher
    if (!init.isUrgent && !wasPaced && step < FLUSH.shortSteps && delivered < FLUSH.delivered)
      await sendRest(began + Math.min(mostMs, LONGEST_FLUSH_MS) - clock.now())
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
    const { pace, period } = this.#c.schedule
    const { waitMs } = pace
    // No step waits for an idle link, so a pace that was measured too slow costs little.
    const waiting =
      this.#publisher.lag > Math.max(steps, MOST_LAG * period)
        ? this.#await(() => this.#publisher.lag === 0, SILENCE_MS, signal)
        : waitMs > 0 && !this.#publisher.isThrough && this.#await(() => this.#publisher.isThrough, waitMs, signal)
    if (waiting) return waiting.then(() => pace.onReleased())
    pace.onReleased()
    return undefined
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
    if (this.#isHurried) return []
    const all = await this.#gaps.survey(sites(), signal)
    const own = branchesOf(new Map(all).set(transport.id, this.#holdings())).find(each => each.includes(transport.id))!
    const survey = new Map([...all].filter(([site]) => own.includes(site)))
    const slow = await this.#gaps.fillFromAll(survey, signal)
    await this.#publisher.followAll()
    return [...survey.keys()]
      .filter(site => slow.length > 0 && updatesIn(survey.get(site)!) > updatesIn(sum.version))
      .sort((a, b) => Number(slow.includes(a)) - Number(slow.includes(b)))
  }

  async fetchRounded(
    into: LongVector,
    { sites, exactMs }: { sites: readonly PeerId[]; exactMs: number },
    signal: AbortSignal,
  ): Promise<{ version: LogCounts; source: PeerId } | undefined> {
    const { values } = this.#c.sum
    const { bytesPerMs = Infinity } = this.#feeds
    if (into.length !== values.length || values.byteLength / bytesPerMs <= exactMs) return undefined
    const fetched = await this.#rounded.fetch(into, sites, signal)
    this.#isHurried = fetched !== undefined
    return fetched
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
    const slow = this.#c.schedule.isStarved ? this.#feeds.slow.slice(0, MOST_SLOW) : []
    return { ...version, kept, step: this.#publisher.step, ...(slow.length > 0 && { slow }), isClosed: this.#isClosed }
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
      else if (request.type === 'rounded') await this.#rounded.answer(channel, signal)
      else if (this.#running) {
        const running = AbortSignal.any([signal, this.#running.signal])
        if (request.type === 'feed') await this.#inbox.answerFeed(channel, request, running)
        else await this.#merged.sender.answer(channel, request, running)
      }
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
      if (holdings.slow?.includes(this.#c.transport.id)) this.#merged.receiver.consider(signal)
      if (this.#isForkOf(partner, holdings)) continue
      // Most of what the partner has in addition is still on its way from the authors.
      const before = { ...sum.version.counts }
      await clock.sleep(MS.gossip, signal, { ref: false })
      if (this.#inbox.takesMerged) continue
      await this.#gaps.fill(
        partner,
        this.#gaps.offered(holdings).filter(log => sum.count(log) === (before[log] ?? 0)),
        signal,
      )
    }
  }

  #isForkOf(site: PeerId, holdings: Holdings): boolean {
    return branchesOf(new Map([[site, holdings]]).set(this.#c.transport.id, this.#holdings())).length > 1
  }

  #lookForFork(partner: PeerId, holdings: Holdings): void {
    const { sites, clock } = this.#c
    if (this.isForked || clock.now() < this.#forks.nextAt) return
    this.#isRefused = 2 * this.#feeds.refusing.length > sites().length
    this.isForked = this.#isRefused || this.#isForkOf(partner, holdings)
    if (this.isForked)
      this.#forks.nextAt = clock.now() + MS.fork * 2 ** (this.#isRefused ? Math.min(8, this.#forks.refusals++) : 0)
  }

  /** Waits up to `ms` for a condition, and goes on publishing while no steps are made. It never rejects. */
  async #await(isDone: () => boolean, ms: number, signal: AbortSignal): Promise<void> {
    const { clock, sum, sites } = this.#c
    for (const end = clock.now() + ms; !signal.aborted && clock.now() < end; ) {
      if (this.#running) this.#feeds.follow(sites())
      this.#publisher.advance()
      if (isDone()) return
      await sum.changed.wait(Math.min(MS.look, Math.ceil(end - clock.now())), signal)
    }
  }
}
