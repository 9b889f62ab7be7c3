import { warn } from '../../core/events/telemetry.ts'
import { type LongVector, release } from '../../core/vectors/long-vector.ts'
import type { GradientReducer } from '../../core/vectors/parameters.ts'
import type { SummingAverager } from '../../exchange/power-sgd/summing-averager.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/group-bounds.ts'
import { adoptModel, copyModel, type ModelState } from '../../run/checkpoint/model-state.ts'
import type { CandidateSource, Origin } from '../member/common-model.ts'
import { GradientModel } from './gradient-model.ts'
import { GroupWait, NEGLIGIBLE } from './group-wait.ts'
import { reshuffle } from './reshuffle.ts'

const LOOK_MS = 100

/** After `steps` without a sum a site warns, and then pauses before each step, so that they do not use up the run. */
const FAILING = { steps: 4, pauseMs: 20_000 }

/**
 * The common model of all-reduce under masks. Parameters and optimizer are made of sums alone, so joiners may have them. A site
 * begins a step only while enough others train. Once that is hopeless, the run is over, and further steps change nothing.
 */
export class MaskedGradientModel extends GradientModel {
  override readonly isMasked = true
  readonly #wait = new GroupWait(this.c, this.init.waitTimeout)
  #isOver = false
  #failingSince = 0
  /**
   * The model with which the run ended. A user's loop cannot be stopped, so its further steps get zeros, and what its
   * optimizer makes of those is undone from this copy.
   */
  #last: (ModelState<LongVector> & { lineage: string }) | undefined

  get #sums(): SummingAverager {
    return this.averager as SummingAverager
  }

  override async open(): Promise<void> {
    await super.open()
    await reshuffle(this.c, this.init)
  }

  override candidateSource(): CandidateSource {
    return { isOwn: false, copies: this.#sums.hasDrifted ? 2 : 0 }
  }

  /**
   * Waits for a fresh mean of the parameters as the candidate, because different devices round the same step
   * differently.
   */
  override async prepareCandidate(signal: AbortSignal): Promise<number | undefined> {
    const sums = this.#sums
    const { values } = sums.lastMean
    sums.requestMean()
    while (this.#sums === sums && sums.lastMean.values === values) await this.c.clock.sleep(LOOK_MS, signal)
    if (this.#sums !== sums) return undefined
    return sums.hasDrifted ? 8 * this.c.trainer.layout.length : 0
  }

  override copyCandidate(into: LongVector, name: Origin, signal: AbortSignal): Promise<Origin | undefined> {
    return this.#sums.lastMean.copy(into, name, this.c.clock, signal)
  }

  /**
   * Waits until enough sites train for a secure sum, or the run is over.
   * @throws MurmurError `TOPOLOGY_IMPOSSIBLE` if the group stays too small
   */
  override async permit(signal: AbortSignal): Promise<number> {
    const [{ member }, { progress }] = [this.c, this]
    await this.#pauseIfFailing(signal)
    let permitted: number
    do {
      await this.#awaitGroup(signal)
      permitted = await super.permit(signal)
    } while (this.#sites < LEAST_MEMBERS && !this.#isOver && !signal.aborted)
    // The ending then finds equal parameters, and sends none.
    if (member.progress.step + 1 === progress.plan.steps) this.#sums.requestMean()
    if (this.#isOver && !progress.plan.isOwnLoop && !member.isLeftOut) this.#end()
    return permitted
  }

  protected override async reduce(...[gradient, ...rest]: Parameters<GradientReducer>): Promise<void> {
    if (!this.#isOver) return await super.reduce(gradient, ...rest)
    gradient.fill(0)
    const [{ trainer, member }, { progress }] = [this.c, this]
    progress.sums.add({ contributors: [] })
    if (this.#last || member.isLeftOut || !trainer.paged) return
    this.#last = { ...(await copyModel(trainer)), lineage: progress.models.lineage }
    this.#end()
  }

  override async endSteps(signal: AbortSignal): Promise<void> {
    const [{ trainer, member }, { progress }, last] = [this.c, this, this.#last]
    this.#last = undefined
    if (last?.lineage === progress.models.lineage) await adoptModel(trainer, last.parameters, member.progress.step)
    release(last?.parameters)
    await super.endSteps(signal)
  }

  get #sites(): number {
    return this.#sums.countMembers()
  }

  async #awaitGroup(signal: AbortSignal): Promise<void> {
    const [{ clock, member }, { progress }] = [this.c, this]
    const { plan, roster } = progress
    const began = clock.now()
    while (!signal.aborted) {
      const [sites, waitedMs] = [this.#sites, clock.now() - began]
      const isEnding = roster.sites.some(site => site.hasFinished)
      const isLate = waitedMs >= this.#wait.patienceMs
      const isHopeless = plan.done >= 1 || (isEnding && (isLate || !this.#wait.mayGather))
      this.#isOver = member.isLeftOut || this.#last !== undefined || (sites < LEAST_MEMBERS && isHopeless)
      if (this.#isOver || sites >= LEAST_MEMBERS) break
      if (isLate) throw this.#wait.tooSmall(sites)
      this.#wait.tell({ sites, waitedMs, isEnding })
      await roster.changed.wait(LOOK_MS, signal)
    }
    progress.waiting.set(undefined)
  }

  async #pauseIfFailing(signal: AbortSignal): Promise<void> {
    const { clock, telemetry } = this.c
    const { failures } = this.#sums
    if (failures < FAILING.steps || this.#isOver) return
    if (failures === FAILING.steps) {
      this.#failingSince = clock.now()
      warn(telemetry, 'secure-sums-fail', 'The last secure sums failed, so those steps have learned nothing')
    }
    if (clock.now() - this.#failingSince > this.#wait.patienceMs) throw this.#wait.tooSmall(this.#sites)
    await clock.sleep(FAILING.pauseMs, signal).catch(() => {}) // the site is being stopped
  }

  #end(): void {
    const [{ member }, { progress }] = [this.c, this]
    if (progress.plan.done < 1 - NEGLIGIBLE) this.#wait.warnOfEnd(member.progress.step)
    if (progress.plan.done < 1) progress.earlyEnd.endNow()
  }
}
