import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { renameFile } from '../../core/rename-file.ts'
import { storageError } from '../../core/storage.ts'
import { ROUNDS } from '../../run/checkpoint/run-directory.ts'
import { currentRound, earlierRoundNames, readRound } from '../../run/checkpoint/stored-rounds.ts'
import { readService } from './in-service.ts'

/** The number of earlier rounds that are retained by default: a quarter of a year, if they are weekly. */
const RETAINED_ROUNDS = 13

/**
 * Deletes the folders of earlier rounds, except the latest `keep`, that of the current model, and that of the model
 * that the site serves.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function pruneRounds(root: string, keep: number = RETAINED_ROUNDS): Promise<void> {
  const old = (await earlierRoundNames(root)).slice(0, -keep)
  if (old.length === 0) return
  const needed = [(await currentRound(root))?.model, (await readService(root))?.serving]
  const present = await readRound(root)
  const trash = join(root, ROUNDS, '.deleted')
  const empty = (): Promise<void> => rm(trash, { recursive: true, force: true, maxRetries: 3 })
  for (const name of old) {
    const folder = join(root, ROUNDS, name)
    // A round that cannot be read names no model, and is deleted like any other old one.
    const { model, run } = (await readRound(folder).catch(() => undefined)) ?? {}
    if (model && needed.includes(model)) continue
    try {
      await empty()
      await renameFile(folder, trash) // half a round must not pass for one
      await empty()
      // A loop's list of tensors has a file for each run.
      if (run && run !== present?.run) await rm(join(root, `tensors-${run}.json`), { force: true })
    } catch (error) {
      throw storageError('delete the earlier round', folder, error)
    }
  }
}
