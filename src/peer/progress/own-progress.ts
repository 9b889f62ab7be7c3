import type { StepReport } from '../../compute/trainer/trainer.ts'
import { warn } from '../../core/events/telemetry.ts'
import { SLOWEST_LINK } from '../../core/mesh/slowest-link.ts'
import type { SumOutcome } from '../../core/vectors/parameters.ts'
import type { SwarmMemberComponents } from '../member/swarm-member.ts'
import type { Site } from '../sites/roster.ts'
import { isForgotten } from '../sites/versions/model-version-tracker.ts'
import type { OwnReport } from './own-report.ts'
import type { Trackers } from './trackers.ts'

/** The bytes of a parameter and its two moments. */
const SNAPSHOT_BYTES = 12

interface OwnProgressComponents extends Pick<SwarmMemberComponents, 'telemetry' | 'transport'>, Trackers {
  ownReport: OwnReport
  training: AbortController
}

/** Follows this site through its run: it permits and counts the steps, and has each advance reported. */
export class OwnProgress {
  /** Whether the site first joined so late in the run that the model cannot learn its data. */
  isTooLate = false
  readonly #c: OwnProgressComponents
  readonly #isResumed: boolean

  constructor(components: OwnProgressComponents, isResumed: boolean) {
    this.#c = components
    this.#isResumed = isResumed
  }

  /** Waits a moment for the first reports of the sites that are present. */
  async awaitFirstReports(signal: AbortSignal): Promise<void> {
    const { roster, pace, following } = this.#c
    roster.forgetNeighbours()
    if (pace.mode !== 'free') await following.awaitFirstReports(signal)
  }

  /**
   * Moves the plan to the share of the run that an adopted model has reached.
   * @returns the step from which the site goes on; `step` where sites train freely
   */
  moveTo({ done, step }: { done: number; step: number }): number {
    const { member, pace, plan } = this.#c
    if (member.life.hasFinished) return member.progress.step
    return pace.mode === 'free' ? step : plan.moveTo(done)
  }

  /** Called when the site has a model again, after a pause or a replacement. */
  onRejoined(): void {
    const { pace, plan, history, lag, ownReport } = this.#c
    if (pace.mode === 'deadline' && !plan.cut.aborted) history.done = plan.done
    lag.onRejoined()
    ownReport.publish()
  }

  /** Called when the site holds the swarm's parameters. */
  onJoined(): void {
    const { plan, ownReport, pace, weights, common, log } = this.#c
    ownReport.publish()
    // A user's loop that restarts must hear that the run is over before it begins a step, which would change the final model.
    if (plan.cut.aborted || plan.isPastDeadline) log.note({ now: true })
    if (!this.#isResumed && pace.sites !== 'replaceable') this.#checkLateness()
    weights.onJoined(common.hasAveragingRounds)
  }

  #checkLateness(): void {
    const { plan, telemetry } = this.#c
    this.isTooLate = isForgotten(0, plan.done)
    const message = `This site joined at ${Math.floor(100 * plan.done)}% of the run, too late for its data to count. It still gets the model`
    if (this.isTooLate) warn(telemetry, 'joined-late', message)
  }

  /** Waits for slower sites. @returns the last step that this site may make before it asks again */
  async permit(signal: AbortSignal): Promise<number> {
    const { plan, pace, policy } = this.#c
    if (plan.cut.aborted) return Infinity
    if (pace.mode !== 'free') this.#checkLag()
    return await policy.permit(signal)
  }

  /**
   * Returns the longest wait for a site in this state to have the others' model. A transfer that stalls fails by
   * itself, so the time of the slowest link only bounds a peer that claims to be joining.
   */
  patienceMs(state: string): number {
    const { member, pacer } = this.#c
    const transferMs = Math.ceil((SNAPSHOT_BYTES * member.layout.length) / SLOWEST_LINK)
    return pacer.awayMs + (state === 'joining' ? transferMs : 0)
  }

  #checkLag(): void {
    const { plan, log, weights, lag, onLagging } = this.#c
    plan.begin()
    log.note()
    weights.checkSizes()
    const cause = lag.cause()
    if (cause) onLagging(cause)
  }

  /** Counts a finished step, and returns whether this site's gradient went into the model. */
  onStep(report: StepReport): boolean {
    const { sums, models, transport } = this.#c
    const sum = sums.take()
    if (sum) models.onSum(sum.contributors)
    this.#countStep(report, sum)
    return sum?.contributors.includes(transport.id) ?? true
  }

  #countStep(report: StepReport, sum: SumOutcome | undefined): void {
    const { plan, history, scaler, deliveries, pace, lag, roster, earlyEnd, telemetry, ownReport, log } = this.#c
    plan.onStep(report)
    scaler.onStep(report.gradientNorm)
    deliveries.onStep()
    const { done } = plan
    // A step in which the machine slept leaves the parameters stale, though the clock has kept up.
    const hasSlept = pace.mode === 'deadline' && done - history.done > lag.tolerance && roster.sites.length > 0
    history.onStep(hasSlept || plan.cut.aborted ? Math.min(1, history.done + 1 / plan.stepsPerRun) : done, sum)
    earlyEnd.onStep(report.step)
    if (pace.mode === 'free') return
    if (plan.isOwnLoop && report.step === plan.steps! + 1)
      warn(
        telemetry,
        'plan-exceeded',
        `The loop goes on beyond total_steps=${plan.steps}, so it trains alone and the model forgets the other sites. A resumed loop should start at swarm.steps`,
      )
    ownReport.onStep(report.step)
    log.note()
  }

  /** Called with each validation loss that other sites may know. */
  onValidation({ step, loss }: { step: number; loss: number }): void {
    const { member, ownReport } = this.#c
    if (member.life.hasFinished) return
    ownReport.tell({ validation: { step, loss } })
    this.considerStopping()
    ownReport.publish()
  }

  /** Ends training, because the organizer has ordered the run to stop. */
  endByOrder(): void {
    const { pacer, member, earlyEnd } = this.#c
    pacer.hurry()
    if (!member.life.hasFinished) earlyEnd.stop('order')
  }

  /** Called after the site's last step, and again when the wait for the others is over. */
  onFinished(): void {
    const { training, comparison, roster, following, ownReport, pace, log } = this.#c
    training.abort('finished')
    comparison.onFinished()
    if (roster.isLarge) following.update()
    ownReport.publish()
    if (pace.mode !== 'free') log.note({ now: true })
  }

  considerStopping(): void {
    const { member, earlyEnd, ownReport, agreement } = this.#c
    const validation = member.isLeftOut ? undefined : ownReport.told.validation
    if (member.life.isUnderWay) earlyEnd.consider({ validation, criterion: agreement.criterion })
  }

  /** Called while the pacer waits for this site. */
  onWait(site: Site, ms: number, waitedMs: number): void {
    const { roster, waits, log, member, mixing, accounts } = this.#c
    // A site that waits for its link does not set the pace: the link does.
    const isNetwork = roster.isPresent(site) && site.report?.progress?.waitsForNetwork
    if (!member.life.hasFinished) waits.add(isNetwork ? 'networkMs' : 'sitesMs', ms, roster.isPresent(site))
    accounts.renew()
    log.onWait(site)
    // Exchanges usually begin at steps, so a waiting site begins its own: after 8, 16, 32 ... seconds, as there is less
    // and less to mix.
    const doublings = (waited: number): number => Math.floor(Math.log2(Math.max(1, waited / 4000)))
    if (!member.life.hasFinished && !isNetwork && doublings(waitedMs) !== doublings(waitedMs - ms))
      void mixing.exchangeAll()
  }
}
