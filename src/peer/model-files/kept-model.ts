import { stat } from 'node:fs/promises'
import { resolve } from 'node:path'
import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import { hashFile } from '../../core/hash-file.ts'
import { parseHubName } from '../../pretrained/hub/hub-name.ts'
import type { ModelFile } from '../specification/model-file-settings.ts'
import { ModelCache } from './model-cache.ts'

/**
 * Where this machine keeps a model that a run names: in its cache, or where the run found it.
 * @throws MurmurError `MODEL_MISSING` that says how to get it
 */
export async function keptModel(model: ModelFile, cache = new ModelCache()): Promise<string> {
  const { file, sha256, bytes } = model
  const path = resolve(file)
  const found = (await cache.find(model)) ?? ((await isSame(path, model)) ? path : undefined)
  if (found) return found
  const remedy =
    file.endsWith('.gguf') && !parseHubName(file)?.file ? `put it at ${path}` : 'start a run with it on this machine'
  throw new MurmurError({
    code: 'MODEL_MISSING',
    message: `This machine has no copy of the model ${file} (${prettyBytes(bytes)}, SHA-256 ${sha256}): ${remedy}, or join its run, which fetches it`,
    details: { file, sha256, bytes },
  })
}

/** The size first: a path that another peer has named may be no file. */
async function isSame(path: string, { sha256, bytes }: ModelFile): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined)
  return stats?.isFile() === true && stats.size === bytes && (await hashFile(path)) === sha256
}
