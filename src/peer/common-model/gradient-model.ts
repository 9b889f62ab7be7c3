import { MurmurError, messageOf } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { workIn } from '../../core/model/model-version.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { LongVector } from '../../core/vectors/long-vector.ts'
import type { GradientReducer, SumOutcome } from '../../core/vectors/parameters.ts'
import { fingerprint } from '../../exchange/rounds/fingerprint.ts'
import type { Claim, Holder } from '../member/claim.ts'
import { type Adopted, type FamilyModel, type Fetched, hashOf, type Supplement } from '../member/common-model.ts'
import type { SiteReport } from '../member/site-report.ts'
import { loadOptimizer, saveOptimizer } from '../recovery/optimizer-state.ts'
import { fetchFile, serveFile } from '../transfer/file-protocol.ts'
import { AveragedModel } from './averaged-model.ts'
import { Lockstep } from './lockstep.ts'

/** The number of a gradient's values that go into the checksum. */
const SAMPLED = 1024

/**
 * The common model of all-reduce: sites apply the same gradient to the same parameters with the same optimizer. Sites with their own
 * data prove that by a checksum of all gradients so far. A site whose checksum differs fetches model and optimizer, while the others
 * hold still between two steps. Peers that divide one corpus have no checksum, and wait for nobody.
 */
export class GradientModel extends AveragedModel {
  override readonly sharesSteps = true
  readonly #lockstep = new Lockstep(this.c)
  #checksum = 0
  /** The checksum before the step under way, and before the last step if that took part in an averaging round. */
  #steppingFrom: number | undefined
  #steppedFrom: number | undefined

  get #isExact(): boolean {
    return this.progress.pace.sites === 'needed'
  }

  get #isStepping(): boolean {
    return this.#steppingFrom !== undefined
  }

  override async open(): Promise<void> {
    if (!this.#isExact) return
    const { trainer, member, clock } = this.c
    await serveFile(this.c, 'optimizer', async () => {
      if (this.#isStepping) throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: 'A step is under way' })
      return (await saveOptimizer(trainer)) ?? new Uint8Array(1)
    })
    // Sites count their own steps, so checkpoints with the same number may hold different models.
    const isTrained = member.progress.step > 0 || workIn(this.progress.history.version) > 0
    if (!isTrained || this.init.alone) return
    const hash = await hashOf(this, clock).catch(() => '1') // NaN, from which training recovers
    this.#checksum = Number.parseInt(hash.slice(0, 8), 16)
  }

  /** Copies the model for another member. The checksum is null if a step ran during the copy. */
  override async lend(_: LongVector, copyShown: () => Promise<number>): ReturnType<FamilyModel['lend']> {
    const atRest = (): number | null | undefined => (this.#isStepping ? null : this.claim().checksum)
    const [before, step] = [atRest(), await copyShown()]
    return { step, checksum: atRest() === before ? before : null }
  }

  override requireFittingPlan(): void {
    this.#lockstep.requireEqualPlans()
  }

  override claim(): Partial<Claim> {
    if (!this.#isExact) return super.claim()
    return { checksum: this.#checksum, isStepping: this.#isStepping, steppedFrom: this.#steppedFrom }
  }

  override async onAdopted({ origin }: Adopted): Promise<void> {
    this.#checksum = origin?.checksum ?? 0
    this.#steppedFrom = undefined
  }

  /** Fetches the sender's optimizer, which must be of the same step as the parameters. */
  override async fetchSupplement(
    { sender, checksum = sender?.checksum }: Fetched,
    signal: AbortSignal,
  ): Promise<Supplement> {
    const { trainer, telemetry } = this.c
    const canLoad = !trainer.paged || trainer.loadOptimizer !== undefined
    let bytes: Uint8Array | undefined
    let problem: string | undefined
    try {
      if (sender?.checksum && checksum !== null && canLoad && !this.c.member.life.hasFinished)
        bytes = await fetchFile(this.c, sender.peer, 'optimizer', signal, 2 ** 20 + 16 * trainer.layout.length)
      if (await this.#hasMovedOn(sender, checksum, signal)) problem = 'they did not wait for the download'
    } catch (error) {
      signal.throwIfAborted()
      problem = messageOf(error)
    }
    const missed = (cause: unknown): void => {
      const message = `This site's steps will differ from the others', as it lacks their optimizer's state: ${messageOf(cause)}`
      warn(telemetry, 'optimizer-missed', message)
    }
    // The checksum 0 stands for a new optimizer, which is not sent. This site's own is new only if it has that checksum too.
    const needsNew = checksum === 0 && this.#checksum !== 0 && !this.c.member.life.hasFinished
    const install = async (): Promise<void> => {
      if (problem) missed(problem)
      else if (needsNew) await trainer.recover?.()
      else if (bytes && bytes.length > 1) await loadOptimizer(trainer, bytes).catch(missed)
    }
    return { problem, install }
  }

  /** Whether a step has come between the sender's claim and the end of the download. */
  async #hasMovedOn(
    sender: Holder | undefined,
    fetched: number | null | undefined,
    signal: AbortSignal,
  ): Promise<boolean> {
    // A source that was found only during the download has made no claim, which matters once training has begun.
    if (sender?.checksum === undefined) return this.#isExact && fetched !== undefined && fetched !== 0
    const { models } = this.progress
    await abortable(models.survey([sender.peer], false), signal)
    return fetched !== sender.checksum || (models.get(sender.peer) ?? sender).checksum !== fetched
  }

  override async adoptFetched(fetched: Fetched, signal: AbortSignal): Promise<void> {
    const { sender, checksum = sender?.checksum } = fetched
    // The holders stand still, so the sender's claim is their latest.
    await super.adoptFetched(
      sender?.checksum === undefined ? fetched : { ...fetched, latest: async () => sender },
      signal,
    )
    this.#checksum = checksum ?? 0
  }

  override async permit(signal: AbortSignal): Promise<number> {
    if (!this.#isExact || this.progress.plan.cut.aborted) return await super.permit(signal)
    const [since, { step }] = [this.c.clock.now(), this.c.member.progress]
    await super.permit(signal)
    await this.#lockstep.permit(since, signal)
    return step + 1
  }

  override async train(...steps: Parameters<FamilyModel['train']>): Promise<void> {
    this.#steppingFrom = this.claim().checksum
    try {
      await this.c.trainer.run(...steps, (...gradient) => this.reduce(...gradient))
    } finally {
      this.#steppingFrom = undefined
    }
  }

  /**
   * Averages a gradient, and notes what the averaging round gave. A site compares anew when it drops out of the rounds,
   * and when it is back.
   */
  protected async reduce(...[gradient, step, signal, sum]: Parameters<GradientReducer>): Promise<void> {
    const [{ models, sums }, { reduceGradient, counters }] = [this.progress, this.averager]
    const { ok } = counters
    let isSkipped: boolean | undefined
    const onOutcome = (outcome: SumOutcome): void => {
      isSkipped = outcome.isSkipped
      sums.add(outcome)
      sum?.onOutcome?.(outcome)
    }
    await reduceGradient!(gradient, step, signal, { ...sum, onOutcome })
    // A skipped update changes no model, and some sites may not even have asked for it.
    if (isSkipped || !this.#isExact) return
    const sample = Float32Array.from(
      { length: SAMPLED },
      (_, i) => gradient[Math.floor((i * gradient.length) / SAMPLED)]!,
    )
    const wasInAveragingRound = counters.ok > ok
    this.#steppedFrom = wasInAveragingRound ? this.#checksum : undefined
    // A gradient of zeros has the fingerprint 0, but changes the optimizer. The 1 makes every such step change the checksum.
    this.#checksum = (31 * this.#checksum + (fingerprint(sample) % 2 ** 32) + 1) % 2 ** 32
    // Under masks, a failed step moves the model by momentum, and not every site makes it. Sites that still counted each other as
    // level would begin the next one while another fetches their model, and so fail for ever.
    if (wasInAveragingRound !== this.#lockstep.wasInAveragingRound || (this.isMasked && !wasInAveragingRound))
      models.forget()
    this.#lockstep.wasInAveragingRound = wasInAveragingRound
  }

  override get stepping(): SiteReport['progress'] {
    return this.#isStepping ? { isStepping: true, steppingFrom: this.#steppingFrom } : undefined
  }

  /**
   * Whether a site has begun the step that this one makes next. On a slow link, it may instead still be in the step
   * that this one has finished.
   */
  override isAwaitedBy(report: SiteReport | undefined): boolean {
    const { isStepping = false, steppingFrom = this.#checksum } = report?.progress ?? {}
    return isStepping && steppingFrom === this.#checksum
  }
}
