import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { hashFile } from '../../core/hash-file.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { invalidModel } from '../../pretrained/invalid-model.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { FileContent, ModelCache } from './model-cache.ts'

/**
 * The specification with the hashes and sizes of the models that it names: they are part of what names the run. This machine
 * keeps the files from now on.
 * @param directory what a relative path is relative to
 * @throws MurmurError `MODEL_MISSING`, `MODEL_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`; the signal's reason
 */
export async function identifyModels(
  specification: RunSpecification,
  directory: string,
  cache: ModelCache,
  signal: AbortSignal,
): Promise<RunSpecification> {
  const { base, teacher } = specification
  return {
    ...specification,
    ...(base && { base: { ...base, ...(await identify(base, directory, cache, signal)) } }),
    ...(teacher && { teacher: { ...teacher, ...(await identify(teacher, directory, cache, signal)) } }),
  }
}

async function identify(
  named: ModelFile,
  directory: string,
  cache: ModelCache,
  signal: AbortSignal,
): Promise<FileContent> {
  const kept = named.sha256 === '' ? undefined : await cache.find(named, signal)
  const path = kept ?? (await requireModel(resolve(directory, named.file)))
  const sha256 = kept ? named.sha256 : await hashFile(path, signal)
  if (named.sha256 !== '' && named.sha256 !== sha256) {
    throw new MurmurError({
      code: 'MODEL_MISMATCH',
      message: `The model ${path} differs from the run's: expected SHA-256 ${named.sha256}, found ${sha256}`,
      details: { path, expected: named.sha256, found: sha256 },
    })
  }
  if (!kept) await cache.keep(path, sha256, signal)
  return { sha256, bytes: (await stat(path)).size }
}

/** @throws MurmurError if it is no GGUF file */
async function requireModel(path: string): Promise<string> {
  const stats = await stat(path).catch(() => undefined)
  if (!stats) throw new MurmurError({ code: 'MODEL_MISSING', message: `There is no model ${path}`, details: { path } })
  if (stats.isFile() && (await isGguf(path))) return path
  throw invalidModel(path, 'expected a GGUF file, which `murmur quantize` writes of any model')
}
