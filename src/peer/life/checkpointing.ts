import { isErrorCode } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { SingleFlight } from '../../core/time/single-flight.ts'
import { type AsideFolder, pagedStore } from '../../run/checkpoint/checkpoint-store.ts'
import type { ModelState } from '../../run/checkpoint/model-state.ts'
import { saveWhenThereIsSpace } from '../ending/await-space.ts'
import type { FinishedStep, SiteService } from '../member/services.ts'
import type { RestorePoints } from '../recovery/rollback/restore-points.ts'
import type { CheckpointWriter } from '../training/recording/checkpoint-writer.ts'
import { withLastCheckpointDeadline } from '../training/recording/last-checkpoint.ts'
import type { PeerComponents } from './peer-options.ts'

interface CheckpointingComponents extends PeerComponents {
  writer: CheckpointWriter
  restorePoints(): RestorePoints
}

/** Decides when a site writes a checkpoint, and what a failed write means at that point of its life. */
export class Checkpointing implements SiteService {
  /** Writes a checkpoint while training goes on. */
  readonly background: SingleFlight = new SingleFlight(() => this.save())
  readonly #c: CheckpointingComponents
  readonly #every: number
  /** The signal of the user's wish to stop. A site that never began to train has none, and nothing to save. */
  #stopSignal: AbortSignal | undefined

  /** @param every the steps between two checkpoints */
  constructor(components: CheckpointingComponents, every: number) {
    this.#c = components
    this.#every = every
  }

  /** Takes the first checkpoint's state of a user's loop. Call it before the trainer hears that the site has joined. */
  async beforeSteps(): Promise<void> {
    await this.#c.writer.beforeSteps().catch(this.#warn)
  }

  onTraining(signal: AbortSignal): void {
    if (this.#stopSignal) return
    this.#stopSignal = signal
    // A crash in the first minutes should not cost a second state transfer.
    this.background.start()
  }

  onStep({ step }: FinishedStep): void {
    if (step % this.#every === 0 || this.#c.writer.isOverdue) this.background.start()
  }

  /** Writes a checkpoint, of this state if given. A failure is only a warning, because a later write may succeed. */
  readonly save = (state?: ModelState): Promise<void> =>
    this.#c.writer.save(state).catch((error: unknown) => {
      if (!this.#stopSignal?.aborted || !isErrorCode(error, 'CANCELLED')) this.#warn(error)
    })

  /** Stores a model that this site does not go on with. @returns its path, unless that failed */
  readonly setAside = async (state: ModelState, folder: AsideFolder): Promise<string | undefined> => {
    const { writer, checkpoints, restorePoints } = this.#c
    await restorePoints().reserveState()
    const written =
      folder === 'own-model' && restorePoints().isOrderedBack
        ? writer.saveAbandoned(state)
        : pagedStore(checkpoints).writeAside?.(state, folder)
    return (await written?.catch(this.#warn))?.path
  }

  /**
   * Writes the checkpoint with which the site leaves. Averaging must be over.
   * @param failure why training ended, if it failed
   * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT`
   */
  async saveLast(failure: unknown): Promise<void> {
    const stop = this.#stopSignal
    // A diverged model is no progress: the next start had better go on from an earlier checkpoint.
    const isWorthSaving = stop !== undefined && !isErrorCode(failure, 'VALUES_INVALID')
    const save = (): Promise<void> =>
      withLastCheckpointDeadline(this.#c, { isFinal: isWorthSaving && !stop.aborted }, async () => {
        await this.background.idle()
        if (isWorthSaving) await this.#c.writer.save()
      })
    await (stop && failure === undefined ? saveWhenThereIsSpace(this.#c, save, stop) : save())
  }

  readonly #warn = (error: unknown): undefined => void warn(this.#c.telemetry, 'checkpoint-failed', error)
}
