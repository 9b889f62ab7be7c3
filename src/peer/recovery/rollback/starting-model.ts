import type { Evaluation } from '../../../compute/trainer/trainer.ts'
import { discard } from '../../../core/debug-log.ts'
import { workIn } from '../../../core/model/model-version.ts'
import { abortable } from '../../../core/time/deadline.ts'
import { hashLong, release } from '../../../core/vectors/long-vector.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import { copyOf } from '../../../run/checkpoint/model-state.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Candidate } from './joint-scoring.ts'

interface StartComponents extends SwarmMemberComponents, Pick<RunProgress, 'plan' | 'history' | 'common'> {
  checkpoints: CheckpointStore
  member: SwarmMember
  /** The step at which the run begins: 0, unless it continues another and goes on counting that one's steps. */
  firstStep: number
  /** Saves the starting model as the best one. Must not reject. */
  save(start: Candidate): Promise<void>
}

/**
 * Makes the model that a run begins with its first candidate for the best model. All sites hold it already, and their
 * first validation scores it, so it costs one copy and one write.
 */
export class StartingModel {
  /** The write of the model, while that is under way. */
  saving: Promise<void> | undefined
  readonly #c: StartComponents
  #held: (Omit<Candidate, 'model'> & { localState: Promise<void> | undefined }) | undefined

  constructor(components: StartComponents) {
    this.#c = components
  }

  /** Whether the model is yet to reach the disk. No other candidate may be scored meanwhile. */
  get isPending(): boolean {
    return this.#held !== undefined || this.saving !== undefined
  }

  /** Copies the model, if the run has not trained it yet. Call it before the site lets others begin to train. */
  async capture(signal: AbortSignal): Promise<void> {
    const { trainer, member, common, history, checkpoints } = this.#c
    if (!(this.#isSplit || (trainer.evaluate && member.hasText)) || !this.#isUntrained) return
    const frozen = await common.freeze()
    const parameters = await copyOf(trainer, frozen.parameters).finally(() => release(frozen.parameters))
    await member.hosting.completeStart?.(parameters, signal)
    const saveState = trainer.siteState && (await checkpoints.kept?.siteState?.prepareCandidate())
    // A loop answers only when it is about to step. If it fails to, its state is saved along with the model instead.
    const localState = saveState?.().catch(discard('saving the state of the starting model'))
    this.#held = { parameters, step: frozen.step, version: history.version, localState }
    if (!member.hasText) this.onValidation(undefined, signal)
  }

  /** Others need this peer's share of a split model, whether or not it has a score of its own. */
  get #isSplit(): boolean {
    return this.#c.member.hosting.best !== undefined
  }

  get #isUntrained(): boolean {
    const { member, plan, trainer, history, firstStep } = this.#c
    // Under a deadline, a late joiner counts its own steps from 0, although the model that it took is trained.
    if (firstStep === 0 && workIn(history.version) > 0) return false
    // A shard that the organizer has reset counts its steps from 0 again.
    if (member.hosting.versions?.claims().some(({ version }) => version > 0)) return false
    return member.progress.step === firstStep && plan.done < 1 && trainer.paged?.stepsUnasked !== 'already'
  }

  /** Saves the model in the background, if this validation is its own. */
  onValidation(measured: Evaluation | undefined, signal: AbortSignal): void {
    const held = this.#held
    // Some loops cannot evaluate before their first update.
    const evaluation = held && measured && measured.step <= held.step + 1 ? measured : undefined
    if (!held || !(evaluation || this.#isSplit)) {
      this.drop()
      return
    }
    this.#held = undefined
    const { localState, ...start } = held
    const save = async (): Promise<void> => {
      if (localState) await abortable(localState, signal)
      const model = await hashLong(start.parameters, this.#c.clock)
      await this.#c.save({ ...start, model, evaluation })
    }
    this.saving = save()
      .catch(discard('saving the starting model'))
      .finally(() => {
        release(start.parameters)
        this.saving = undefined
      })
  }

  drop(): void {
    release(this.#held?.parameters)
    this.#held = undefined
  }
}
