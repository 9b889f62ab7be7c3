import { readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { baseStages } from '../../compute/models/stages.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { makeDirectory } from '../../core/files/storage.ts'
import { indexGguf } from '../../pretrained/gguf/gguf-file.ts'
import { type GgufShard, parseIndex, shardOfPart } from '../../pretrained/gguf/gguf-shards.ts'
import { describeGguf } from '../../pretrained/gguf/open-gguf.ts'
import { createDescribed } from '../../pretrained/load-model.ts'
import type { BaseFile } from '../specification/model-file-settings.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { cachedModelPath } from './cached-model-path.ts'
import type { ModelCache } from './model-cache.ts'

/**
 * Fills in the hash of a base's index, which lists the hashes of its blocks, so that each pipeline stage can fetch only
 * its own. This machine must have the whole base.
 * @throws MurmurError see `baseStages`
 */
export async function withIndex(
  { index: _, ...base }: BaseFile,
  { stages, stageBlocks }: Pick<RunSpecification, 'stages' | 'stageBlocks'>,
  cache: ModelCache,
  signal: AbortSignal,
): Promise<BaseFile> {
  if (stages === undefined) return base
  const path = await cachedModelPath(base, cache)
  await stageShards(path, stages, stageBlocks)
  const { content } = await indexOf(path, base.sha256, cache, signal)
  return { ...base, index: { sha256: sha256Of(content), bytes: content.length } }
}

/**
 * Returns what `indexGguf` does. The result follows from the model's hash, so the model is read for it only once.
 * @param path where this machine has the whole model with that hash
 */
export async function indexOf(
  path: string,
  sha256: string,
  cache: ModelCache,
  signal: AbortSignal,
): Promise<{ shards: GgufShard[]; content: Uint8Array }> {
  const note = cache.notePath('indexes', sha256)
  // The note begins with a hash of its index. One that is unreadable or damaged is made again.
  const noted = await readFile(note, 'utf8').catch(() => '')
  const text = noted.slice(64)
  if (noted.startsWith(sha256Of(text))) return { shards: parseIndex(text, note), content: Buffer.from(text) }
  const index = await indexGguf(path, signal)
  await makeDirectory(dirname(note))
    .then(() => saveFile(note, Buffer.concat([Buffer.from(sha256Of(index.content)), index.content])))
    .catch(() => {}) // a read-only cache is still of use
  return index
}

/** Returns the names of the shards that each stage needs. */
export async function stageShards(path: string, stages: number, blocks?: readonly number[]): Promise<string[][]> {
  const { model } = await createDescribed(await describeGguf(path))
  return baseStages(model, stages, blocks).map(parts => parts.map(({ name }) => shardOfPart(name)))
}
