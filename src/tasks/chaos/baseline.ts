import { writeFile } from 'node:fs/promises'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MurmurError } from '../../core/errors.ts'
import { refuseNewer } from '../../core/files/refuse-newer.ts'
import { failedTo } from '../../core/files/storage.ts'
import { parseStored } from '../../core/stored-formats.ts'

const achievementSchema = z.strictObject({
  /** The run's id. */
  run: z.string(),
  peers: z.int().min(1),
  /** The tokens of useful work that all peers trained on. */
  tokens: z.number().gt(0),
  processorMs: z.number().gt(0),
  /** The validation loss of the averaged model, by ascending tokens. */
  curve: z.array(z.strictObject({ tokens: z.number(), loss: z.number() })).min(1),
})

/** What a swarm has achieved, and at what cost. */
export type Achievement = z.output<typeof achievementSchema>

/** Saves what an undisturbed swarm has achieved, to compare others with it. */
export async function writeBaseline(path: string, achievement: Achievement): Promise<void> {
  await refuseNewer('baseline', path)
  await writeFile(path, `${JSON.stringify(achievement)}\n`).catch(failedTo('write the baseline', path))
}

/**
 * Reads what `writeBaseline` saved.
 * @throws MurmurError `STORAGE_FAILED`, `RECORD_INVALID`; `RUN_MISMATCH` for another run or number of peers
 */
export async function readBaseline(
  path: string,
  { run, peers }: Pick<Achievement, 'run' | 'peers'>,
): Promise<Achievement> {
  const text = await readEditedFile(path).catch(failedTo('read the baseline', path))
  const found = achievementSchema.safeParse(parseStored('baseline', path, text)).data
  if (!found) {
    const message = `Expected ${path} to be the undisturbed.json of an earlier murmur chaos`
    throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
  }
  if (found.run === run && found.peers === peers) return found
  const message = `Expected ${path} to be of run ${run} with ${peers} peers, got run ${found.run} with ${found.peers}`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path } })
}
