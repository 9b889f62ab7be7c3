import type { HeldLoop } from '../../../compute/trainer/trainer.ts'
import { MurmurError } from '../../../core/errors.ts'
import { release } from '../../../core/vectors/long-vector.ts'
import { allFinite } from '../../../core/vectors/vector.ts'
import {
  type CheckpointStore,
  pagedStore,
  type StoreOf,
  type TokenCounts,
} from '../../../run/checkpoint/checkpoint-store.ts'
import { type ModelState, saveModel } from '../../../run/checkpoint/model-state.ts'
import type { SavedProgress } from '../../../run/checkpoint/saved-progress.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Scorecard } from '../report/scorecard.ts'

/** However few the steps, a checkpoint follows the last after this long, unless writing would take more than this share of the time. */
const CHECKPOINTS = { ms: 300_000, share: 0.05 }

interface WriterComponents extends SwarmMemberComponents, Pick<RunProgress, 'common' | 'saveProgress'> {
  checkpoints: CheckpointStore
  member: Pick<SwarmMember, 'hasGoneBack' | 'hosts' | 'others' | 'progress'>
  scorecard: Scorecard
  /** Resolves when the trainer has been given the site's own state that belongs to a rollback. */
  restoring(): Promise<void> | undefined
}

type SiteCheckpoint = Parameters<StoreOf<ModelState>['write']>[0]

/** How far the site and its run are. */
interface Standing {
  step: number
  tokens: number
  othersTokens: TokenCounts
  saved: SavedProgress | undefined
}

/**
 * Gathers a training peer's state of one step, and writes it as a checkpoint. Do not start a write while another runs.
 */
export class CheckpointWriter {
  readonly #c: WriterComponents
  #dueAt = Infinity
  /**
   * The first checkpoint of a loop that steps without being asked: either its starting model, or `postponed` until
   * after one of its first steps.
   */
  #first: { model: ModelState | undefined } | 'postponed' | undefined

  constructor(components: WriterComponents) {
    this.#c = components
  }

  get isOverdue(): boolean {
    return this.#c.clock.now() >= this.#dueAt
  }

  /** Makes a checkpoint due at once, because something has happened that a crash should not undo. */
  markDue(): void {
    this.#dueAt = -Infinity
  }

  /**
   * Captures a loop's starting model. Call it before the trainer hears that the site has joined: a loop may then begin
   * a step that the first checkpoint must not see.
   */
  async beforeSteps(): Promise<void> {
    const { trainer, common, checkpoints } = this.#c
    if (!trainer.paged?.stepsUnasked) return
    this.#first = 'postponed'
    if (trainer.paged.stepsUnasked === 'already') return
    await checkpoints.kept?.siteState?.saveFor?.(trainer.paged.step)
    this.#first = { model: common.isReplicated ? undefined : await saveModel(trainer) }
  }

  /**
   * Writes a checkpoint.
   * @param taken the state to write, if the caller has taken it. @default the current state
   */
  async save(taken?: ModelState): Promise<void> {
    const { trainer, common } = this.#c
    const first = this.#first
    this.#first = undefined
    if (first === 'postponed') return this.markDue()
    const restoring = !trainer.paged && this.#c.restoring()
    if (restoring) await restoring
    const loop = !first && trainer.paged?.hold ? await trainer.paged.hold() : undefined
    try {
      await common.saveWith(() => this.#write(first?.model ?? taken, loop))
    } finally {
      loop?.release()
      release(first?.model?.parameters)
    }
  }

  /** Sets aside a whole checkpoint of the model that a rollback gives up, so that another order can return to it. */
  async saveAbandoned(own: ModelState): Promise<{ path: string } | undefined> {
    const { checkpoints } = this.#c
    return await this.#withState(own, async state => await pagedStore(checkpoints).writeAside?.(state, 'own-model'))
  }

  /** Writes the checkpoint and the scorecard, and returns the checkpoint's step. */
  async #write(taken: ModelState | undefined, loop: HeldLoop | undefined): Promise<number> {
    const { clock, checkpoints, telemetry, member, scorecard } = this.#c
    const start = clock.now()
    this.#dueAt = start + CHECKPOINTS.ms
    // Whoever follows the directory takes a finished run's model at once, so the report that names another comes first.
    if (scorecard.report?.bestModel) await scorecard.save()
    const written = await this.#withState(taken, async frozen => {
      const state = loop ? await this.#withLoop(frozen, loop) : frozen
      const replaces = member.hasGoneBack && { replacesNewer: true }
      return { step: state.step, ...(await pagedStore(checkpoints).write({ ...state, ...replaces })) }
    })
    this.#dueAt += Math.max(0, (clock.now() - start) / CHECKPOINTS.share - CHECKPOINTS.ms)
    await scorecard.save()
    telemetry.record({ type: 'checkpoint', ...written, ms: clock.now() - start })
    return written.step
  }

  /** Has the loop save its own state, and lets it go on as soon as its parameters have been read. */
  async #withLoop(state: SiteCheckpoint, loop: HeldLoop): Promise<SiteCheckpoint> {
    const { step } = loop
    const { parameters } = state
    await this.#c.restoring()
    await this.#c.checkpoints.kept?.siteState?.saveFor?.(step)
    const saving = loop.saveOwnState()
    if (parameters instanceof Float32Array || !parameters.isLive) {
      await saving
      loop.release()
      return { ...state, step }
    }
    // The loop waits for both, so they overlap. The last page reports a failure of the loop's part.
    saving.catch(() => {})
    const read = async (offset: number, into: Float32Array): Promise<void> => {
      await parameters.read(offset, into)
      if (offset + into.length < parameters.length) return
      await saving
      loop.release()
    }
    return { ...state, step, parameters: { ...parameters, read } }
  }

  async #withState<T>(taken: ModelState | undefined, write: (state: SiteCheckpoint) => Promise<T>): Promise<T> {
    const { trainer, member, common } = this.#c
    const before = this.#standing()
    const own = taken ?? (trainer.paged ? undefined : await trainer.save())
    // The built-in trainer goes on while the common model is copied. A rollback or resume needs the progress of the saved step.
    const { tokens, othersTokens, saved } =
      own?.step === before.step && member.progress.step > before.step ? before : this.#standing()
    const frozen = await common.freeze(own)
    const { logs, ...state } = frozen
    // Parameters that are read in pages are checked as they are read, so only arrays are checked here.
    if (!logs && state.parameters instanceof Float32Array && !allFinite(state.parameters))
      throw new MurmurError({
        code: 'VALUES_INVALID',
        message: `Expected the parameters of step ${state.step} to be finite`,
      })
    return await write({
      ...state,
      tokens,
      othersTokens,
      hosts: member.hosts,
      progress: logs ? { sites: [], ...saved, version: logs } : saved,
    }).finally(() => frozen === taken || release(state.parameters))
  }

  #standing(): Standing {
    const { member, saveProgress } = this.#c
    return { ...member.progress, othersTokens: member.others.counts(), saved: saveProgress() }
  }
}
