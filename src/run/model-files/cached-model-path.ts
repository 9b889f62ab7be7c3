import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import { rememberedHash } from '../../core/files/remembered-hash.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { parseHubName } from '../../pretrained/hub/hub-name.ts'
import type { DescribedModel } from '../../pretrained/load-model.ts'
import type { BaseFile, ModelFile } from '../specification/model-file-settings.ts'
import { ModelCache } from './model-cache.ts'
import { requireUnlinked, secureModel } from './model-sources.ts'

/**
 * Returns the path at which this machine has a model that a run names: in its cache, or where the run found it.
 * @throws MurmurError `MODEL_MISSING` that says how to get it
 */
export async function cachedModelPath(model: BaseFile, cache = new ModelCache()): Promise<string> {
  const { file, sha256, bytes } = model
  const path = resolve(file)
  const found = await cache.find(model)
  if (found) return await secureModel(cache, model).then(() => found)
  if (await isSame(path, model)) return path
  await requireUnlinked(cache, model)
  const remedy =
    file.endsWith('.gguf') && !parseHubName(file)?.file ? `put it at ${path}` : 'start a run with it on this machine'
  const otherwise = model.index
    ? 'use `murmur export --peft`, for which the shards of one stage suffice'
    : 'join its run, which fetches it'
  throw new MurmurError({
    code: 'MODEL_MISSING',
    message: `This machine has no copy of the model ${file} (${prettyBytes(bytes)}, SHA-256 ${sha256}): ${remedy}, or ${otherwise}`,
    details: { file, sha256, bytes },
  })
}

/**
 * Reads a base's description, from its index if this machine has only the blocks of one stage.
 * @throws MurmurError see `cachedModelPath` and `describeGguf`
 */
export async function describeBase(base: BaseFile, cache = new ModelCache()): Promise<DescribedModel> {
  const index = base.index && !(await cache.find(base)) && (await cache.indexes.find(base.index))
  return await describeGguf(index || (await cachedModelPath(base, cache)))
}

/** Whether a path holds this model. The size is checked first: a path that another peer has named may be no file. */
async function isSame(path: string, { sha256, bytes }: ModelFile): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined) // an unreadable path is not the model
  return stats?.isFile() === true && stats.size === bytes && (await rememberedHash(path)) === sha256
}
