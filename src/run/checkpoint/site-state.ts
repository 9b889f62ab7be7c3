import { copyFile, readdir, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { SiteState } from '../../compute/trainer/trainer.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { makeDirectory, storageError } from '../../core/files/storage.ts'
import { checkpointName, listCheckpoints, stateFolderOf } from './checkpoint.ts'
import { readProgress } from './checkpoint-file.ts'
import type { KeptSiteState } from './checkpoint-store.ts'
import { nearestTo } from './rollback-target.ts'

// State that never leaves a site, such as its pinned expert or a loop's personal head, lies in a folder beside each
// saved model. A user's own training loop writes and reads its files itself.

const remove = (folder: string): Promise<void> => rm(folder, { recursive: true, force: true, maxRetries: 3 })

/** Lists the complete files of a folder. One that cannot be read counts as empty: most models have no such folder. */
const filesIn = async (folder: string): Promise<string[]> =>
  (await readdir(folder).catch(() => [])).filter(name => !name.endsWith('.tmp'))

/**
 * Copies a state folder. It replaces `to`, which is absent afterwards if there is nothing to copy.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function copySiteState(from: string, to: string): Promise<void> {
  if (resolve(from) === resolve(to)) return
  try {
    await remove(to)
    for (const name of await filesIn(from)) {
      await makeDirectory(to)
      await copyFile(join(from, name), join(to, name))
    }
  } catch (error) {
    throw storageError('copy', from, error)
  }
}

/**
 * Removes the state folders of checkpoints that were never completed.
 * @returns the path of this step's checkpoint, whose folder stays
 */
export async function clearFor(checkpoints: string, step: number): Promise<string> {
  const names = await filesIn(checkpoints)
  const wanted = [...names, checkpointName(step)].map(stateFolderOf)
  for (const name of names)
    if (/^checkpoint-\d+\.local$/.test(name) && !wanted.includes(name)) await remove(join(checkpoints, name))
  return join(checkpoints, checkpointName(step))
}

/** Saves a site's own state beside its checkpoints and its best model, and gives the right one back at a rollback. */
export class SiteStateFolders implements KeptSiteState {
  readonly #state: SiteState
  readonly #root: string
  readonly #telemetry: Telemetry
  readonly #candidate: string
  readonly #reserved: string

  constructor(state: SiteState, root: string, telemetry: Telemetry) {
    this.#state = state
    this.#root = resolve(root)
    this.#telemetry = telemetry
    this.#candidate = join(this.#root, 'best', 'candidate.local')
    this.#reserved = join(this.#root, 'rollback', 'ordered.local')
  }

  async saveFor(step: number): Promise<void> {
    await this.saveBeside(await clearFor(join(this.#root, 'checkpoints'), step))
  }

  /** Asks for the state to be saved beside a checkpoint. Does not wait for the loop, which may be paused or leaving. */
  async saveBeside(checkpoint: string): Promise<void> {
    const folder = resolve(stateFolderOf(checkpoint))
    await makeDirectory(folder)
    this.#state.save(folder).catch(error => warn(this.#telemetry, 'checkpoint-failed', error))
  }

  /**
   * Moves the candidate's state beside the best model. If there is none, saves the present state: the final model's.
   */
  async storeCandidate(checkpoint: string): Promise<void> {
    await remove(stateFolderOf(checkpoint))
    if ((await filesIn(this.#candidate)).length > 0) await renameFile(this.#candidate, stateFolderOf(checkpoint))
    else await this.saveBeside(checkpoint)
  }

  async prepareCandidate(): Promise<() => Promise<void>> {
    await this.dropCandidate()
    await makeDirectory(this.#candidate)
    return () => this.#state.save(this.#candidate)
  }

  dropCandidate(): Promise<void> {
    return remove(this.#candidate)
  }

  async reserve(rollbacks: number, target: string | undefined): Promise<void> {
    await remove(this.#reserved)
    const found =
      (await this.#modelsIn('rollback')).find(({ progress }) => progress?.modelVersion?.rollbacks === rollbacks) ??
      nearestTo(target, await this.#modelsIn('best', 'own-model', 'checkpoints'))
    if (found) await copySiteState(found.folder, this.#reserved)
  }

  async restore(): Promise<void> {
    if ((await filesIn(this.#reserved)).length > 0) return await this.#state.load(this.#reserved)
    const message =
      'This site has kept no expert, local tensors or declared state for the model of the rollback, so its present ones stay'
    warn(this.#telemetry, 'local-state-missing', message)
  }

  /** Returns the saved models in these folders that have the site's state beside them. */
  async #modelsIn(...folders: string[]): Promise<(Awaited<ReturnType<typeof readProgress>> & { folder: string })[]> {
    const models = []
    for (const each of folders)
      for (const { name } of await listCheckpoints(join(this.#root, each))) {
        const path = join(this.#root, each, name)
        // An unreadable checkpoint is passed over; `restore` warns if no state is found.
        const [model, folder] = [await readProgress(path).catch(() => undefined), stateFolderOf(path)]
        if (model && (await filesIn(folder)).length > 0) models.push({ ...model, folder })
      }
    return models
  }
}
