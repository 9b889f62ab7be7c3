import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { asError } from '../../core/errors.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import { storageError } from '../../core/files/storage.ts'
import { ROUNDS } from '../../run/checkpoint/run-directory.ts'
import { currentRound, earlierRoundNames, readRound, type StoredRound } from '../../run/checkpoint/stored-rounds.ts'
import { readService } from './in-service.ts'

/** The number of earlier rounds that are retained by default: a quarter of a year, if they are weekly. */
const RETAINED_ROUNDS = 13

/**
 * Deletes the folders of earlier rounds, except the latest `keep`, that of the current model, and that of the model
 * that the site serves. A round that cannot be read stays too, since it may be one of those.
 * @returns a message for each round that stays for that reason
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function pruneRounds(root: string, keep: number = RETAINED_ROUNDS): Promise<string[]> {
  const old = (await earlierRoundNames(root)).slice(0, -keep)
  if (old.length === 0) return []
  const needed = [(await currentRound(root))?.model, (await readService(root))?.serving]
  const present = await readRound(root)
  const trash = join(root, ROUNDS, '.deleted')
  const empty = (): Promise<void> => rm(trash, { recursive: true, force: true, maxRetries: 3 })
  const messages: string[] = []
  for (const name of old) {
    const folder = join(root, ROUNDS, name)
    const round = await readWhole(folder).catch(asError)
    if (round instanceof Error) {
      messages.push(`The old round in ${folder} is not deleted, because it cannot be read: ${round.message}`)
      continue
    }
    const { model, run } = round
    if (model && needed.includes(model)) continue
    try {
      await empty()
      await renameFile(folder, trash) // half a round must not pass for one
      await empty()
      // A loop's list of tensors has a file for each run.
      if (run !== present?.run) await rm(join(root, `tensors-${run}.json`), { force: true })
    } catch (error) {
      throw storageError('delete the earlier round', folder, error)
    }
  }
  return messages
}

async function readWhole(folder: string): Promise<StoredRound> {
  const round = await readRound(folder, error => {
    throw error
  })
  if (!round) throw new Error('it has no run.yaml')
  return round
}
