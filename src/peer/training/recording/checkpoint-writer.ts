import { MurmurError } from '../../../core/errors.ts'
import { release } from '../../../core/long-vector.ts'
import { allFinite } from '../../../core/vector.ts'
import {
  type CheckpointStore,
  pagedStore,
  type StoreOf,
  type TokenCounts,
} from '../../../run/checkpoint/checkpoint-store.ts'
import type { ModelState } from '../../../run/checkpoint/model-state.ts'
import type { SavedProgress } from '../../../run/checkpoint/saved-progress.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import type { Scorecard } from '../report/scorecard.ts'

/** However few the steps, a checkpoint follows the last after this long, unless writing would take more than this share of the time. */
const CHECKPOINTS = { ms: 300_000, share: 0.05 }

interface WriterComponents extends SwarmMemberComponents {
  checkpoints: CheckpointStore
  member: SwarmMember
  progress: RunProgress
  scorecard: Scorecard
}

/** How far the site and its run are. */
interface Standing {
  step: number
  tokens: number
  othersTokens: TokenCounts
  saved: SavedProgress | undefined
}

/** Gathers a training peer's state for its store. One write at a time. */
export class CheckpointWriter {
  readonly #c: WriterComponents
  #dueAt = Infinity

  constructor(components: WriterComponents) {
    this.#c = components
  }

  get isOverdue(): boolean {
    return this.#c.clock.now() >= this.#dueAt
  }

  /** Something has happened that a crash should not undo. */
  markDue(): void {
    this.#dueAt = -Infinity
  }

  /** @param taken @default the current state */
  async save(taken?: ModelState): Promise<void> {
    await this.#c.progress.common.saveWith(() => this.#write(taken))
  }

  /** Sets aside a whole checkpoint of the model that a rollback gives up, so that another order can return to it. */
  async saveAbandoned(own: ModelState): Promise<{ path: string } | undefined> {
    const { checkpoints } = this.#c
    return await this.#withState(own, async state => await pagedStore(checkpoints).writeAside?.(state, 'own-model'))
  }

  /** @returns the checkpoint's step */
  async #write(taken: ModelState | undefined): Promise<number> {
    const { clock, checkpoints, telemetry, member, scorecard } = this.#c
    const start = clock.now()
    this.#dueAt = start + CHECKPOINTS.ms
    const written = await this.#withState(taken, async state => ({
      step: state.step,
      ...(await pagedStore(checkpoints).write({ ...state, ...(member.hasGoneBack && { replacesNewer: true }) })),
    }))
    this.#dueAt += Math.max(0, (clock.now() - start) / CHECKPOINTS.share - CHECKPOINTS.ms)
    await scorecard.save()
    telemetry.record({ type: 'checkpoint', ...written, ms: clock.now() - start })
    return written.step
  }

  async #withState<T>(
    taken: ModelState | undefined,
    write: (state: Parameters<StoreOf<ModelState>['write']>[0]) => Promise<T>,
  ): Promise<T> {
    const { member, progress } = this.#c
    const before = this.#standing()
    const frozen = await progress.common.freeze(taken)
    // A user's loop trains on during the copy, which has the step at which it began. A rollback or resume needs the progress of that step.
    const { tokens, othersTokens, saved } =
      frozen.step === before.step && member.progress.step > before.step ? before : this.#standing()
    const { logs, ...state } = frozen
    // Pages are checked as they are read.
    if (!logs && state.parameters instanceof Float32Array && !allFinite(state.parameters))
      throw new MurmurError({
        code: 'VALUES_INVALID',
        message: `Expected the parameters of step ${state.step} to be finite`,
      })
    const { parameters, progress: origin } = progress.common.toCheckpoint(frozen)
    return await write({
      ...state,
      parameters,
      tokens,
      othersTokens,
      hosts: member.hosts,
      progress: origin ? { sites: [], ...saved, ...origin } : saved,
    }).finally(() => frozen === taken || release(state.parameters))
  }

  #standing(): Standing {
    const { member, progress } = this.#c
    return { ...member.progress, othersTokens: member.others.counts(), saved: progress.save() }
  }
}
