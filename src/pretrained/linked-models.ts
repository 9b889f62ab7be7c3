import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { cacheDirectory } from '../core/files/cache-directory.ts'
import { detachLinks } from '../core/files/link-file.ts'
import { failedTo } from '../core/files/storage.ts'

/** The folder of the cache that holds the bases and teachers of runs. */
export const MODELS_FOLDER = 'models'

/**
 * Copies a file into the cache if a run's base only refers to it. Call it before replacing a model's file.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function rescueLinked(path: string): Promise<void> {
  if (!existsSync(path)) return
  const models = join(cacheDirectory(process.env), MODELS_FOLDER)
  await detachLinks(models, path).catch(failedTo(`save the base of a run from ${path} to`, models))
}
