import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { rememberedHash } from '../../core/files/remembered-hash.ts'
import { ggufMetadata } from '../gguf/open-gguf.ts'
import { type Family, invalidFamily, type Variant } from './family-file.ts'

/** The key in a variant's file for the identity of the model that it was made from. */
export const SOURCE = 'murmur.source'

/**
 * The file of a variant, checked.
 * @throws MurmurError `MODEL_MISSING`; `MODEL_MISMATCH` if it was changed, or made from another model; the signal's reason
 */
export async function variantPath(
  folder: string,
  { source }: Family,
  { name, file, sha256 }: Variant,
  signal: AbortSignal,
): Promise<string> {
  const path = join(folder, file)
  const remedy = 'run `murmur shrink` to rebuild it'
  if (!(await stat(path).catch(() => undefined))) {
    const message = `The variant ${name} is missing at ${path}: ${remedy}`
    throw new MurmurError({ code: 'MODEL_MISSING', message, details: { path } })
  }
  const found = await rememberedHash(path, signal)
  if (found !== sha256) {
    const message = `The variant ${name} at ${path} is damaged: expected SHA-256 ${sha256}, found ${found}; ${remedy}`
    throw new MurmurError({ code: 'MODEL_MISMATCH', message, details: { path, expected: sha256, found } })
  }
  const own = (await ggufMetadata(path)).get(SOURCE)
  if (own === source.sha256) return path
  throw invalidFamily(folder, `${file} was made from another model than ${source.name}`)
}
