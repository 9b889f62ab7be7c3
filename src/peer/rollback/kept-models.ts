import { alignStored } from '../../core/aligned-layout.ts'
import type { ReportedSite } from '../../core/run-report.ts'
import type { SingleFlight } from '../../core/single-flight.ts'
import { warn } from '../../core/telemetry.ts'
import type { CheckpointStore } from '../checkpoint/checkpoint-store.ts'
import type { CheckpointWriter } from '../checkpoint/checkpoint-writer.ts'
import type { SiteLoss } from '../progress/early-stopping.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import type { Recovery } from '../recovery/recovery.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import { BestModel, type Losses } from './best-model.ts'

interface KeptModelsComponents extends SwarmMemberComponents {
  checkpoints: CheckpointStore
  member: SwarmMember
  progress: RunProgress
  recovery: Recovery
  /** Shared with the checkpoints, which use the same vectors. */
  writing: SingleFlight
  writer: CheckpointWriter
}

/** Keeps the best common model beside the last, and goes back to a kept one when the organizer orders that. */
export class KeptModels {
  /** Set at the end. It is no part of the report, which is the same at all sites. */
  advice: string | undefined
  readonly #c: KeptModelsComponents
  readonly #run: RunSpecification
  readonly #best: BestModel
  #own: Pick<SiteLoss, 'step' | 'loss'> | undefined
  #due: Losses | undefined
  #hasNewLoss = false
  #unwatch: (() => void) | undefined

  constructor(components: KeptModelsComponents, run: RunSpecification) {
    const { roster, pace } = components.progress
    this.#c = components
    this.#run = run
    this.#best = new BestModel(components.transport.id, peer => pace.sites === 'needed' && !roster.get(peer)?.gone)
    components.progress.onOthersValidation = () => {
      this.#hasNewLoss = true
    }
  }

  /** Call it once the site holds the swarm's parameters. */
  async start(): Promise<void> {
    const { checkpoints, transport, telemetry } = this.#c
    const failed = (error: unknown): undefined => void warn(telemetry, 'checkpoint-damaged', error)
    const best = await checkpoints.kept?.read('best').catch(failed)
    if (best?.progress?.validation) this.#best.kept = { step: best.step, losses: best.progress.validation }
    this.#unwatch = transport.orders?.watch(() => void this.#obey().catch(failed))
    await this.#obey().catch(failed)
  }

  stop(): void {
    this.#unwatch?.()
  }

  /** Also one that this site withholds. Without one, the model has been replaced. */
  onValidation(own?: Pick<SiteLoss, 'step' | 'loss'>): void {
    this.#own = own
    this.#hasNewLoss = true
    this.#due = undefined
  }

  /** @param hasSpike whether the model has got much worse, perhaps since the sites validated it */
  onStep(hasSpike: boolean): void {
    const { progress, writing, writer } = this.#c
    if (!this.#keepsBest) return
    const due = (this.#hasNewLoss && this.#best.update(progress.validationLosses(this.#own))) || this.#due
    this.#hasNewLoss = false
    // Not put off: a later model is not the one that was validated.
    this.#due = hasSpike || !writer.hasTimeForBest ? undefined : due
    if (this.#due) writing.start(() => this.#keep(due!))
  }

  /** Keeps the final model if it is the best. */
  async onFinal(sites: readonly ReportedSite[]): Promise<void> {
    if (!this.#keepsBest) return
    const final = sites.flatMap(({ id, curve, examples, otherModel }) => {
      const [step, loss] = curve.at(-1) ?? []
      const weight = (this.#run.sites?.weights === 'examples' && examples) || 1
      return otherModel || loss === undefined ? [] : { peer: id, step: step!, loss, weight }
    })
    const losses = this.#best.judge(final)
    await this.#c.writing.idle()
    if (losses) await this.#keep(losses)
    const step = this.#best.stepIfBetter(final)
    if (step !== undefined)
      this.advice = `the model of step ${step}, in best/, has a lower validation loss than the final one`
  }

  get #keepsBest(): boolean {
    const { checkpoints, member } = this.#c
    return checkpoints.kept !== undefined && !member.isLeftOut && !member.part && !member.experts && !member.mixture
  }

  async #keep(losses: Losses): Promise<void> {
    this.#due = undefined
    try {
      this.#best.kept = { step: await this.#c.writer.saveBest(losses), losses }
    } catch (error) {
      warn(this.#c.telemetry, 'checkpoint-failed', error)
    }
  }

  /** Only the site at which the order was given has its model. The others fetch it. */
  async #obey(): Promise<void> {
    const { transport, progress, checkpoints, recovery, trainer } = this.#c
    const ordered = transport.orders?.rollbacks?.() ?? 0
    if (ordered <= progress.history.rollbacks) return
    const model = await checkpoints.kept?.read('rollback')
    const version = model?.progress?.modelVersion
    if (!model || version?.rollbacks !== ordered) return
    const parameters = alignStored(trainer.layout, model.parameters)
    void recovery.rollBack({ parameters, version, step: model.step }, ordered)
  }
}
