import { readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import * as z from 'zod'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { makeDirectory, storageError } from '../../core/files/storage.ts'
import { readOptional, writeStored } from '../../core/files/stored-json.ts'
import { checkTag } from '../../core/stored-formats.ts'
import { hasHubPrefix } from '../../pretrained/hub/hub-name.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { type ModelFile, modelFileSettings } from '../specification/model-file-settings.ts'
import type { ModelCache } from './model-cache.ts'

// A specification may come from a peer, so its model names are never looked up. A run directory therefore records
// separately where this machine's user got each model: only from there is a deleted cache rebuilt.

const FILE = 'model-sources.json'

const sourceSchema = z.object({ ...modelFileSettings, source: modelFileSettings.file })
const sourcesSchema = z.object({ base: sourceSchema.optional(), teacher: sourceSchema.optional() })

/** A run's model, with an absolute path or a Hub name at a commit as its `source`. */
export type ModelSource = z.output<typeof sourceSchema>
export type ModelSources = z.output<typeof sourcesSchema>

/** Notes a source in the cache, from where the run's peers on this machine take it. @throws MurmurError `STORAGE_FAILED` */
export async function noteSource(cache: ModelCache, model: ModelSource): Promise<void> {
  if ((await notedSource(cache, model)) === model.source) return
  const path = noteOf(cache, model)
  try {
    await makeDirectory(dirname(path))
    await writeFile(path, model.source)
  } catch (error) {
    throw storageError('write', path, error)
  }
}

/** Copies the noted sources of a run's models to its directory. @throws MurmurError `STORAGE_FAILED` */
export async function storeSources(
  directory: string,
  models: readonly { key: keyof ModelSources; file: ModelFile }[],
  cache: ModelCache,
): Promise<void> {
  const kept = await readSources(directory)
  const sources: ModelSources = {}
  for (const { key, file: model } of models) {
    const { file, sha256, bytes } = model
    const source = (await notedSource(cache, model)) || (kept[key]?.sha256 === sha256 && kept[key].source)
    if (source) sources[key] = { file, sha256, bytes, source }
  }
  if (JSON.stringify(sources) === JSON.stringify(kept)) return
  await writeStored('model-sources', join(directory, FILE), sources)
}

/**
 * Reads where the run's models came from. The result is empty for a joiner, and if the file is missing or damaged: the
 * run works without it while the cache has its models.
 */
export async function readSources(directory: string): Promise<ModelSources> {
  return (await readOptional('model-sources', join(directory, FILE), sourcesSchema)) ?? {}
}

/**
 * Turns the cache's links into copies, unless this model can be fetched again. Call it for each model that is found there.
 * @throws MurmurError `TIMED_OUT`; the signal's reason
 */
export async function secureModel(cache: ModelCache, model: ModelFile, init: Partial<FetchInit> = {}): Promise<void> {
  if (hasHubPrefix(await notedSource(cache, model))) return
  await cache.detach(model, init.signal).catch((error: unknown) => {
    // The links still work, so a full or read-only cache must not keep a run from opening.
    if (!isErrorCode(error, 'STORAGE_FAILED')) throw error
    init.onWarning?.(`Leave ${model.file} unchanged until the cache can copy it. ${(error as MurmurError).message}`)
  })
}

/**
 * Names the cause if the cache cannot find a model because it had only links to the user's files.
 * @param tried the source that was just tried in vain. Any other than the linked one has an error of its own.
 * @throws MurmurError `MODEL_MISSING`
 */
export async function requireUnlinked(cache: ModelCache, model: ModelFile, tried?: string): Promise<void> {
  const { file, sha256, bytes } = model
  if (sha256 === '' || (await cache.links(model)).length === 0) return
  const source = (await notedSource(cache, model)) || file
  if (tried !== undefined && tried !== source && tried !== file) return
  throw new MurmurError({
    code: 'MODEL_MISSING',
    message: `The model ${source} has been changed or removed since the run began, and the cache only links to it: put the original back, or join the run, which fetches it`,
    details: { file, sha256, bytes, source },
  })
}

const noteOf = (cache: ModelCache, { file, sha256 }: ModelFile): string => cache.notePath('sources', [file, sha256])

/** Returns the source that the cache has noted for a model, or an empty string if there is no readable note. */
export async function notedSource(cache: ModelCache, model: ModelFile): Promise<string> {
  const path = noteOf(cache, model)
  return checkTag('source', path, await readFile(path, 'utf8').catch(() => ''))
}
