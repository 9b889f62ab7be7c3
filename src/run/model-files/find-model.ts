import { existsSync, globSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { hubHint, locateModel } from '../../pretrained/locate-model.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { isStoredRound, requireLatest } from '../checkpoint/continued-run.ts'
import { ModelCache } from './model-cache.ts'
import { readSources, secureModel } from './model-sources.ts'

/**
 * Returns the path of a model that the user names, ready to be opened: a Hub model is downloaded, and the base of the
 * user's own run is restored if the cache has lost it.
 * @param init `isStart` if a run begins with the model. The peer then finds a stored round's last extension itself.
 * @throws MurmurError `STORAGE_FAILED` for a missing path, `USAGE` for a run that has been continued elsewhere; see `locateModel`
 */
export async function findModel(model: string, init: FetchInit & { isStart?: boolean }): Promise<string> {
  const { path } = await locateModel(model, init)
  const hint = existsSync(path) ? '' : roundHint(path) || hubHint(path)
  // Beside other runs, the checkpoint reader has the better message: it lists them.
  if (hint && globSync('*/checkpoints', { cwd: dirname(path) }).length === 0) {
    const message = `Could not open ${path}: no such file or folder (ENOENT)${hint}`
    throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path, cause: 'ENOENT' } })
  }
  if (!(init.isStart && isStoredRound(path))) await requireLatest(path)
  await restoreBase(runDirectoryOf(resolve(path)), init)
  return path
}

const roundHint = (path: string): string =>
  /^rounds\/\d/.test(path) ? `; an earlier round lies in its run directory: write <run>/${path}` : ''

async function restoreBase(directory: string, init: FetchInit): Promise<void> {
  const { base } = await readSources(directory)
  const cache = new ModelCache()
  if (!base) return
  if (await cache.find(base, init.signal)) return await secureModel(cache, base, init)
  const { cacheModel } = await import('./identify-models.ts')
  await cacheModel(base, cache, init).catch((error: unknown) => {
    if (!(error instanceof MurmurError) || init.signal.aborted) throw error
    // Not every command needs the base, and `cachedModelPath` has another place to look.
    // It also reports a source that has changed under the cache's links.
    if (error.details.source === undefined) init.onWarning?.(`Could not restore the run's base: ${error.message}`)
  })
}

/** @param path a run directory, one of its folders of checkpoints, such as best/, or a checkpoint */
function runDirectoryOf(path: string): string {
  if (path.endsWith('.safetensors')) return dirname(dirname(path))
  return globSync('checkpoint-*.safetensors', { cwd: path }).length > 0 ? dirname(path) : path
}
