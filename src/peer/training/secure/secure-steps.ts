import { type LongVector, release } from '../../../core/long-vector.ts'
import type { GradientReducer } from '../../../core/parameters.ts'
import { warn } from '../../../core/telemetry.ts'
import { LEAST_MEMBERS } from '../../../exchange/secure/round-plan.ts'
import { adoptModel, type ModelState, saveModel } from '../../../run/checkpoint/model-state.ts'
import { GroupWait, NEGLIGIBLE, type SecureComponents } from './group-wait.ts'

const LOOK_MS = 100

/** After so many steps without a sum a site warns, and then pauses before each, so that they do not use up the run. */
const FAILING = { steps: 4, pauseMs: 20_000 }

/** Takes a site through a secure all-reduce run: it begins a step only while enough others train. */
export class SecureSteps {
  readonly #c: SecureComponents
  readonly #wait: GroupWait
  #isOver = false
  #failingSince = 0
  /** A user's loop cannot be stopped. Its further steps get zeros, and what its optimizer makes of those is undone. */
  #last: (ModelState<LongVector> & { lineage: string }) | undefined

  /** @param waitTimeout seconds to wait for a group */
  constructor(components: SecureComponents, waitTimeout: number | undefined) {
    this.#c = components
    this.#wait = new GroupWait(components, waitTimeout)
  }

  /** As `RunProgress.permit`. @throws MurmurError `TOPOLOGY_IMPOSSIBLE` if the group stays too small */
  async permit(signal: AbortSignal): Promise<number> {
    const { progress, member } = this.#c
    await this.#pauseIfFailing(signal)
    let permitted: number
    do {
      await this.#awaitGroup(signal)
      permitted = await progress.permit(signal)
    } while (this.#sites < LEAST_MEMBERS && !this.#isOver && !signal.aborted)
    // The ending then finds equal parameters, and sends none.
    if (member.progress.step + 1 === progress.plan.steps) member.secureSums!.requestMean()
    if (this.#isOver && !progress.plan.isOwnLoop && !member.isLeftOut) this.#end()
    return permitted
  }

  guard(reduce: GradientReducer): GradientReducer {
    return async (gradient, ...rest) => {
      if (!this.#isOver) return await reduce(gradient, ...rest)
      gradient.fill(0)
      const { trainer, member, progress } = this.#c
      progress.sums.add({ contributors: [] })
      if (this.#last || member.isLeftOut || !trainer.paged) return
      this.#last = { ...(await saveModel(trainer)), lineage: progress.models.lineage }
      this.#end()
    }
  }

  /** After the last step. */
  async undoOverrun(): Promise<void> {
    const [{ trainer, member, progress }, last] = [this.#c, this.#last]
    this.#last = undefined
    if (last?.lineage === progress.models.lineage) await adoptModel(trainer, last.parameters, member.progress.step)
    release(last?.parameters)
  }

  get #sites(): number {
    return this.#c.member.secureSums!.countMembers()
  }

  async #awaitGroup(signal: AbortSignal): Promise<void> {
    const { clock, progress, member } = this.#c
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
    const { member, clock, telemetry } = this.#c
    const { failures } = member.secureSums!
    if (failures < FAILING.steps || this.#isOver) return
    if (failures === FAILING.steps) {
      this.#failingSince = clock.now()
      warn(telemetry, 'secure-sums-fail', 'The last secure sums failed, so those steps have learned nothing')
    }
    if (clock.now() - this.#failingSince > this.#wait.patienceMs) throw this.#wait.tooSmall(this.#sites)
    await clock.sleep(FAILING.pauseMs, signal).catch(() => {}) // stopped
  }

  #end(): void {
    const { progress, member } = this.#c
    if (progress.plan.done < 1 - NEGLIGIBLE) this.#wait.warnOfEnd(member.progress.step)
    if (progress.plan.done < 1) progress.earlyEnd.endNow()
  }
}
