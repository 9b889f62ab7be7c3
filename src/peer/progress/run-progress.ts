import type { StepReport } from '../../compute/trainer/trainer.ts'
import type { SumOutcome } from '../../core/parameters.ts'
import { SLOWEST_LINK } from '../../core/slowest-link.ts'
import { type RunResult, warn } from '../../core/telemetry.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { peerLimit } from '../../run/specification/peer-limit.ts'
import { runId } from '../../run/specification/run-id.ts'
import { obstacleToPacing, type Pace, trainsTogether } from '../../run/specification/sites.ts'
import { Disclosure, type DisclosureComponents, type DisclosureInit } from '../disclosure/disclosure.ts'
import type { CommonModel } from '../member/common-model.ts'
import { rulesOf } from '../member/rules.ts'
import type { Departure, SiteReport } from '../member/site-report.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../member/swarm-member.ts'
import { isLeftOut } from '../member/vitals.ts'
import { SiteComparison } from '../sites/comparison/site-comparison.ts'
import { finalWeight, lastAveragingRoundWeight } from '../sites/contribution.ts'
import { Following } from '../sites/following.ts'
import { Roster, type Site } from '../sites/roster.ts'
import { SitePlan } from '../sites/site-plan.ts'
import { SiteReports } from '../sites/site-reports.ts'
import { Majority } from '../sites/versions/majority.ts'
import { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'
import { PeerModelTracker } from '../sites/versions/peer-model-tracker.ts'
import { CurrentWait } from './current-wait.ts'
import { Deliveries } from './deliveries.ts'
import { Divergences } from './divergences.ts'
import { EarlyEnd } from './early-end.ts'
import type { LagCause } from './lag.ts'
import { Lag } from './lag.ts'
import { LateJoin } from './late-join.ts'
import { Mixing } from './mixing.ts'
import { PACE_POLICIES, type PacePolicy } from './pace-policies.ts'
import { Pacer } from './pacer.ts'
import { ProgressLog } from './progress-log.ts'
import { progressToSave } from './progress-to-save.ts'
import { StepScaler } from './step-scaler.ts'
import { SumTally } from './sum-tally.ts'
import { WaitTimes } from './wait-times.ts'
import { WeightWarnings } from './weight-warnings.ts'

/** The bytes of a parameter and its two moments. */
const SNAPSHOT_BYTES = 12

interface ProgressComponents extends SwarmMemberComponents, Omit<DisclosureComponents, 'trainer'> {
  common: CommonModel
  /** Called when this site cannot follow the others by averaging. */
  onLagging(cause: LagCause): void
  /** Called with what another site says about sites that have left, unchecked. */
  onDepartures(sender: PeerId, departures: readonly Departure[]): void
  /** Returns the expected milliseconds that will follow the last step. */
  endingMs(): number
}

/**
 * A site's place in its run. It holds the site's own `plan`, the `roster` of the others, and the `history` of whose
 * steps are in the model. It sends this site's reports, and hands those of the others to the objects that act on them.
 */
export class RunProgress {
  readonly plan: SitePlan
  readonly pace: Pace
  readonly waits: WaitTimes
  readonly waiting: CurrentWait
  readonly roster: Roster
  readonly reports: SiteReports
  readonly pacer: Pacer
  readonly common: CommonModel
  readonly comparison: SiteComparison
  readonly disclosure: Disclosure
  readonly deliveries: Deliveries
  readonly sums: SumTally
  readonly history: ModelVersionTracker
  readonly models: PeerModelTracker
  readonly earlyEnd: EarlyEnd
  readonly lateJoin: LateJoin
  readonly mixing: Mixing
  readonly divergences: Divergences
  readonly onLagging: ProgressComponents['onLagging']
  /** How the run ended, in this session or before the checkpoint. */
  result: RunResult | undefined
  /** The result that this site's reports tell the others, once it has its final model. */
  outcome: SiteReport['result']
  finalShards: SiteReport['finalShards']
  reloadedAt: SiteReport['reloadedAt']
  /** In a large swarm: all sites fewer than this many hops away have finished. See `SiteReport.doneWithin`. */
  doneWithin = 0
  /** The hash of the run's starting model, if this site has had it. */
  start: string | undefined
  #validation: SiteReport['validation']
  readonly #c: ProgressComponents
  readonly #member: SwarmMember
  readonly #init: SwarmMemberInit
  readonly #policy: PacePolicy
  readonly #scaler: StepScaler
  readonly #lag: Lag
  /** Undefined where sites divide one corpus, since it does not matter there whose steps a model holds. */
  readonly #majority: Majority | undefined
  readonly log: ProgressLog
  readonly #weights: WeightWarnings
  readonly #following: Following
  readonly #training = new AbortController()
  #reported = { done: 0, step: 0 }

  constructor(
    components: ProgressComponents,
    member: SwarmMember,
    init: SwarmMemberInit & DisclosureInit,
    lingerMs: number,
  ) {
    this.#c = components
    this.#member = member
    this.#init = init
    const { common, onLagging } = components
    this.common = common
    this.onLagging = onLagging
    const { specification: run } = init
    const saved = init.resumed?.progress
    const { membership, reputation, others } = member
    const counters = { step: () => member.progress.step, swarmTokens: () => member.progress.tokens + others.total }
    const disclosure = new Disclosure(components, init, rulesOf(run).isMasked)
    this.disclosure = disclosure
    const plan = new SitePlan({ ...components, ...counters, disclosure }, run, saved)
    const roster = new Roster(
      {
        self: components.transport.id,
        name: init.name,
        clock: components.clock,
        isLive: peer => membership.get(peer) !== undefined,
        isProven: peer => reputation.isProven(peer),
        isApart: peer => this.models.isApart(peer),
        isCompared: peer => this.models.hasAsked(peer) || !this.models.areCompared,
      },
      {
        most: run.limits.peers,
        known: init.alone ? [] : saved?.sites,
        gossips: !common.hasAveragingRounds && !common.isReplicated && !obstacleToPacing(run),
      },
    )
    this.plan = plan
    this.pace = plan.pace
    this.waits = new WaitTimes(components, run)
    this.sums = new SumTally(components.telemetry)
    this.roster = roster
    // In a large swarm, waits change all the time, and travel with the next report.
    const onChange = (): void => {
      if (!roster.isLarge) this.reports.publish()
    }
    this.waiting = new CurrentWait({ ...components, membership, onChange })
    this.result = saved?.result
    const onEnded = (): void => {
      this.#publish()
      this.log.note({ now: true })
    }
    const { telemetry, transport } = components
    this.earlyEnd = new EarlyEnd({ self: transport.id, telemetry, member, plan, roster, onEnded }, run, saved)
    this.reports = new SiteReports({
      ...components,
      run: runId(run),
      own: () => this.#report(),
      claimFor: peer => this.models.claimFor(peer),
      isFull: () => membership.hasAtLeast(peerLimit(run).most),
      onReport: (...report) => this.#onReport(...report),
    })
    this.history = new ModelVersionTracker(
      {
        ...counters,
        self: components.transport.id,
        plan,
        roster,
        averagesGradients: common.sharesSteps,
      },
      saved,
    )
    const { history, reports, pace } = this
    this.#following = new Following({ ...components, roster, reports, needsReports: () => this.#needsReports() })
    this.divergences = new Divergences({ ...components, member, roster, reports, pace })
    this.#lag = new Lag({ member, common, plan, roster, history }, run)
    const onBehind = (): void => {
      if (!member.isLeftOut) onLagging('behind')
    }
    this.models = new PeerModelTracker(
      { ...components, member, roster, history, reports, pace, onBehind, tolerance: () => this.#lag.tolerance },
      init,
    )
    if (pace.sites !== 'replaceable')
      this.#majority = new Majority({ ...components, roster, history }, 1000 * run.heartbeat.interval)
    const onStopAgreed = (): void => {
      if (this.#member.life.isUnderWay) this.earlyEnd.stop('vote')
    }
    this.comparison = new SiteComparison({ ...components, member, roster, reports, disclosure, onStopAgreed }, init)
    this.#scaler = new StepScaler({ ...components, plan, roster, disclosure, reputation }, run)
    // Summed gradients learn most of a late site's data, even where its loss stays above the others'.
    const othersLosses = (): number[] =>
      disclosure.allows('training') && !common.sharesSteps
        ? roster.withData.filter(site => !isLeftOut(site)).flatMap(({ peer }) => membership.get(peer)?.loss ?? [])
        : []
    this.lateJoin = new LateJoin({ telemetry, othersLosses })
    this.log = new ProgressLog({ ...components, plan, roster })
    this.#weights = new WeightWarnings({ ...components, plan, roster }, run)
    this.deliveries = new Deliveries({
      ...components,
      self: components.transport.id,
      roster,
      measure: () => common.delivery,
      publish: () => this.reports.publish(),
      ask: peer => void this.reports.exchangeReports(peer, this.#training.signal),
    })
    this.pacer = new Pacer(
      {
        ...components,
        plan,
        roster,
        self: components.transport.id,
        waiting: this.waiting,
        isAwaitedBy: ({ report }) => common.isAwaitedBy(report),
        onWait: (...wait) => this.#onWait(...wait),
      },
      {
        patienceMs: { away: lingerMs, present: Math.max(lingerMs, 1000 * run.heartbeat.timeout) },
        isSynchronous: common.hasAveragingRounds,
        isInAveragingRounds: ({ peer }) => !common.sharesSteps || membership.hosts(member.hosts[0]!).includes(peer),
      },
    )
    this.mixing = new Mixing({ ...components, member, plan, waits: this.waits, onChange }, run)
    const parts = { plan, roster, member, common, pacer: this.pacer, mixing: this.mixing }
    this.#policy = PACE_POLICIES[plan.pace.mode](parts)
    membership.watch(({ change, peer }) => change === 'joined' || roster.onAbsent(peer))
    membership.watch(() => this.#following.update())
    member.life.watch(phase => phase === 'finished' && this.onFinished())
  }

  onStatus(peer: PeerId, status: Status): void {
    const { startedAt } = this.roster.get(peer)?.status ?? status
    if (this.roster.onStatus(peer, status)) this.#following.update()
    this.models.onStatus(peer, status, startedAt !== status.startedAt)
    if (this.#member.life.hasModel) this.#updateMajority(peer)
  }

  #updateMajority(heard: PeerId): void {
    if (!this.roster.isLarge || this.models.hasAsked(heard)) this.#majority?.update()
  }

  /** Waits a moment for the first reports of the sites that are present. */
  async awaitFirstReports(signal: AbortSignal): Promise<void> {
    this.roster.forgetNeighbours()
    if (this.pace.mode !== 'free') await this.#following.awaitFirstReports(signal)
  }

  /**
   * Moves the plan to the share of the run that an adopted model has reached.
   * @returns the step from which the site goes on; `step` where sites train freely
   */
  moveTo({ done, step }: { done: number; step: number }): number {
    if (this.#member.life.hasFinished) return this.#member.progress.step
    return this.pace.mode === 'free' ? step : this.plan.moveTo(done)
  }

  /** Called when the site has a model again, after a pause or a replacement. */
  onRejoined(): void {
    if (this.pace.mode === 'deadline' && !this.plan.cut.aborted) this.history.done = this.plan.done
    this.#lag.onRejoined()
    this.#publish()
  }

  /** Called when the site holds the swarm's parameters. */
  onJoined(): void {
    const { plan } = this
    const { resumed } = this.#init
    this.#publish()
    if (!resumed && this.pace.sites !== 'replaceable') this.lateJoin.onJoined(plan.done)
    this.#weights.onJoined(this.common.hasAveragingRounds)
  }

  /** Waits for slower sites. @returns the last step that this site may make before it asks again */
  async permit(signal: AbortSignal): Promise<number> {
    if (this.plan.cut.aborted) return Infinity
    if (this.pace.mode !== 'free') this.#checkLag()
    return await this.#policy.permit(signal)
  }

  /**
   * Returns the longest wait for a site in this state to have the others' model. A transfer that stalls fails by
   * itself, so the time of the slowest link only bounds a peer that claims to be joining.
   */
  patienceMs(state: string): number {
    const transferMs = Math.ceil((SNAPSHOT_BYTES * this.#member.layout.length) / SLOWEST_LINK)
    return this.pacer.awayMs + (state === 'joining' ? transferMs : 0)
  }

  #checkLag(): void {
    this.plan.begin()
    this.log.note()
    this.#weights.checkSizes()
    const cause = this.#lag.cause()
    if (cause) this.onLagging(cause)
  }

  /** Counts a finished step, and returns whether this site's gradient went into the model. */
  onStep(report: StepReport): boolean {
    const sum = this.sums.take()
    if (sum) this.models.onSum(sum.contributors)
    this.#countStep(report, sum)
    return sum?.contributors.includes(this.#c.transport.id) ?? true
  }

  #countStep(report: StepReport, sum: SumOutcome | undefined): void {
    const { plan, history } = this
    plan.onStep(report)
    this.#scaler.onStep(report.gradientNorm)
    this.deliveries.onStep()
    this.lateJoin.onStep(report.loss)
    const { done } = plan
    // A step in which the machine slept leaves the parameters stale, though the clock has kept up.
    const hasSlept =
      this.pace.mode === 'deadline' && done - history.done > this.#lag.tolerance && this.roster.sites.length > 0
    history.onStep(hasSlept || plan.cut.aborted ? Math.min(1, history.done + 1 / plan.stepsPerRun) : done, sum)
    this.earlyEnd.onStep(report.step)
    if (this.pace.mode === 'free') return
    if (plan.isOwnLoop && report.step === plan.steps! + 1)
      warn(
        this.#c.telemetry,
        'plan-exceeded',
        `The loop goes on beyond total_steps=${plan.steps}, so it trains alone and the model forgets the other sites. A resumed loop should start at swarm.steps`,
      )
    const since = { share: done - this.#reported.done, steps: report.step - this.#reported.step }
    if (this.#policy.isReportDue(since)) this.#publish()
    this.log.note()
  }

  /** Called with each validation loss that other sites may know. */
  onValidation({ step, loss }: { step: number; loss: number }): void {
    if (this.#member.life.hasFinished) return
    this.#validation = { step, loss }
    this.#considerStopping()
    this.#publish()
  }

  /** Ends training, because the organizer has ordered the run to stop. */
  endByOrder(): void {
    this.pacer.hurry()
    if (!this.#member.life.hasFinished) this.earlyEnd.stop('order')
  }

  /** Called after the site's last step, and again when the wait for the others is over. */
  onFinished(): void {
    this.#training.abort('finished')
    this.comparison.onFinished()
    this.lateJoin.onFinished()
    if (this.roster.isLarge) this.#following.update()
    this.#publish()
    if (this.pace.mode !== 'free') this.log.note({ now: true })
  }

  /** Returns this site's weight in the final mean; undefined in a run without weights. */
  finalWeight(): number | undefined {
    const { specification } = this.#init
    if (!trainsTogether(specification)) return undefined
    return this.common.hasAveragingRounds
      ? lastAveragingRoundWeight(specification, this)
      : finalWeight(this.plan, this.roster)
  }

  save(): SavedProgress | undefined {
    return progressToSave(this, this.#member, this.#init.alone)
  }

  #publish(): void {
    this.#reported = { done: this.plan.done, step: this.#member.progress.step }
    this.reports.publish()
  }

  #report(): SiteReport {
    const { steps, examples, weight } = this.plan
    const progress = !this.#member.life.hasModel
      ? undefined
      : {
          step: this.#member.progress.step,
          ...this.#policy.progress(),
          ...this.common.stepping,
        }
    const { start, outcome: result } = this
    const { stoppedAt, isOrdered } = this.earlyEnd
    return {
      version: 1,
      plan: { steps, examples, weight },
      progress,
      start,
      gradientNorm: this.#scaler.claim,
      vitals: this.comparison.vitals,
      diverged: this.divergences.own,
      reloadedAt: this.reloadedAt,
      validation: this.#member.isLeftOut ? undefined : this.#validation,
      stoppedAt,
      isOrdered,
      wait: this.waiting.value,
      delivery: this.deliveries.own,
      ...this.roster.absences(),
      parts: this.#member.hosting.versions?.claims(),
      finalShards: this.finalShards,
      ...(this.roster.isLarge && { doneWithin: this.doneWithin }),
      result,
    }
  }

  #onReport(peer: PeerId, report: SiteReport): void {
    const { roster } = this
    const isNewPlan = roster.get(peer)?.report?.plan.examples !== report.plan.examples
    const known = roster.get(peer)
    this.divergences.onReport(peer, report)
    roster.onReport(peer, report)
    this.#member.hosting.versions?.onClaims(peer, report.parts)
    if (isNewPlan) this.#fitPlan()
    this.models.onReport(peer, report)
    // A site that has yet to follow a rollback is not ahead: this one would repeat all those steps on its own data alone.
    if (known?.done && (this.models.get(peer)?.version.rollbacks ?? Infinity) < this.history.rollbacks)
      known.done = Math.min(known.done, this.history.rolledBackTo)
    this.comparison.onReport(peer)
    this.#weights.checkPlans()
    this.deliveries.onReport(peer)
    if (report.departures) this.#c.onDepartures(peer, report.departures)
    this.#considerStopping()
    if (this.#member.life.isUnderWay && this.#member.life.hasModel) this.#policy.onReport?.()
  }

  /** Lengthens a run of `epochs` for the sizes that the other sites have reported. */
  #fitPlan(): void {
    const { plan, roster } = this
    // Once a site has finished, a longer run would leave it behind.
    const isFixed = this.pace.mode === 'free' && !this.pace.servesSites
    if (isFixed || this.#member.life.hasFinished || roster.sites.some(({ hasFinished }) => hasFinished)) return
    const { steps = 1 } = plan
    plan.fit(roster.withData.flatMap(site => site.report?.plan.examples ?? []))
    this.history.done *= steps / (plan.steps ?? 1)
    this.#publish()
  }

  #considerStopping(): void {
    if (this.#member.life.isUnderWay) this.earlyEnd.consider(this.#member.isLeftOut ? undefined : this.#validation)
  }

  #needsReports(): boolean {
    const { pace, roster } = this
    const isEnding = this.#member.life.hasFinished && roster.isLarge
    return pace.mode !== 'free' || pace.servesSites || this.earlyEnd.watchesLosses || this.plan.isOwnLoop || isEnding
  }

  #onWait(site: Site, ms: number, waitedMs: number): void {
    // A site that waits for its link does not set the pace: the link does.
    const isNetwork = this.roster.isPresent(site) && site.report?.progress?.waitsForNetwork
    this.waits.add(isNetwork ? 'networkMs' : 'sitesMs', ms)
    this.log.onWait(site, isNetwork ? 0 : ms)
    // Exchanges usually begin at steps, so a waiting site begins its own: after 8, 16, 32 ... seconds, as there is less
    // and less to mix.
    const doublings = (waited: number): number => Math.floor(Math.log2(Math.max(1, waited / 4000)))
    if (!this.#member.life.hasFinished && !isNetwork && doublings(waitedMs) !== doublings(waitedMs - ms))
      void this.mixing.exchangeAll()
  }
}
