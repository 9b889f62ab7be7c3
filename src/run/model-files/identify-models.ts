import { stat } from 'node:fs/promises'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { Division } from '../../core/model/shard-layout.ts'
import { isOneFile, withGgufFile } from '../../pretrained/gguf/gguf-file.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { isSplit } from '../../pretrained/gguf/split-gguf.ts'
import { hasHubPrefix } from '../../pretrained/hub/hub-name.ts'
import { modelFolderOf } from '../../pretrained/huggingface/model-folder.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import { hubHint, locateModel, ownerHint } from '../../pretrained/locate-model.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { requireStages } from '../../pretrained/transformers/require-stages.ts'
import { divisionOf } from '../specification/division.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { withIndex } from './base-index.ts'
import { convertedFolder, storedGguf } from './converted-folder.ts'
import type { FileContent, ModelCache, StoreInit } from './model-cache.ts'
import { noteSource, requireUnlinked, secureModel } from './model-sources.ts'

/**
 * Returns the specification with the hashes and sizes of the models that it names, which enter the run's id. The files
 * go into this machine's cache. Use it only for a specification of this machine's user: it reads the paths and
 * downloads the Hub names.
 * @param directory what a relative path is relative to
 * @throws MurmurError `MODEL_MISSING`, `MODEL_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`; see `locateModel`
 */
export async function identifyModels(
  specification: RunSpecification,
  directory: string,
  cache: ModelCache,
  signal: AbortSignal,
  init: Omit<FetchInit, 'signal'> = {},
): Promise<RunSpecification> {
  const { base, teacher } = specification
  const identify = (model: ModelFile, division?: Division) =>
    cacheModel(model, cache, { ...init, directory, signal, division })
  return {
    ...specification,
    ...(base && {
      base: await withIndex(
        { ...base, ...(await identify(base, divisionOf(specification))) },
        specification,
        cache,
        signal,
      ),
    }),
    ...(teacher && { teacher: { ...teacher, ...(await identify(teacher)) } }),
  }
}

interface CacheModelInit extends FetchInit {
  directory?: string
  /** The hashes of runs that are continued: see `convertedFolder`. */
  pinned?: readonly string[]
  /** The stages into which the model will be cut. @default it stays whole */
  division?: Division | undefined
}

/**
 * Brings a model into the cache, from its `source` or else from what its `file` names.
 * @throws MurmurError see `identifyModels`
 */
export async function cacheModel(
  named: ModelFile & { source?: string },
  cache: ModelCache,
  init: CacheModelInit,
): Promise<FileContent> {
  const { sha256 } = named
  const kept = sha256 === '' ? undefined : await cache.find(named, init.signal)
  const content = kept
    ? { sha256, bytes: await withGgufFile(kept, async file => (await file.stat()).size) }
    : await cacheSource(named, cache, init).catch(async (error: unknown) => {
        if (isErrorCode(error, 'MODEL_MISSING') || isErrorCode(error, 'MODEL_MISMATCH'))
          await requireUnlinked(cache, named, named.source)
        throw error
      })
  await secureModel(cache, { file: named.file, ...content }, init)
  return content
}

async function cacheSource(
  named: ModelFile & { source?: string },
  cache: ModelCache,
  { directory = '.', pinned = [], division, ...init }: CacheModelInit,
): Promise<FileContent> {
  const { file, sha256: expected } = named
  const { path, source } = await locateModel(named.source ?? file, init, directory)
  const folder = await modelFolderOf(path)
  if (folder && division) await requireStages(folder, division, init)
  const storing = { ...init, isFetchable: hasHubPrefix(source) }
  const content = folder
    ? await convertedFolder(folder, cache, storing, expected ? [expected] : pinned)
    : await ggufContent(path, file, cache, storing)
  if (expected !== '' && expected !== content.sha256) {
    throw new MurmurError({
      code: 'MODEL_MISMATCH',
      message: `The model ${source} differs from the run's: expected SHA-256 ${expected}, found ${content.sha256}`,
      details: { path, expected, found: content.sha256 },
    })
  }
  await noteSource(cache, { file, ...content, source })
  return content
}

/**
 * Brings a GGUF file into the cache.
 * @param given the path as the user wrote it
 * @throws MurmurError if it is no GGUF file
 */
async function ggufContent(path: string, given: string, cache: ModelCache, init: StoreInit): Promise<FileContent> {
  const stats = await stat(path).catch(() => undefined) // reported as missing below
  if (!stats)
    throw new MurmurError({
      code: 'MODEL_MISSING',
      message: `There is no model ${path}${hubHint(given) || ownerHint(given)}`,
      details: { path },
    })
  if (stats.isFile() && (isSplit(path) || (isOneFile(path) && (await isGguf(path)))))
    return await storedGguf(path, cache, init)
  throw invalidModel(
    path,
    'expected a GGUF file or a folder with config.json, which `murmur export` can write from a run',
  )
}
