import { baseStages } from '../../compute/models/stages.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { indexGguf } from '../../pretrained/gguf/gguf-file.ts'
import { shardOfPart } from '../../pretrained/gguf/gguf-shards.ts'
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
  const { content } = await indexGguf(path, signal)
  return { ...base, index: { sha256: sha256Of(content), bytes: content.length } }
}

/** Returns the names of the shards that each stage needs. */
export async function stageShards(path: string, stages: number, blocks?: readonly number[]): Promise<string[][]> {
  const { model } = await createDescribed(await describeGguf(path))
  return baseStages(model, stages, blocks).map(parts => parts.map(({ name }) => shardOfPart(name)))
}
