import { sha256Of } from '../../../core/bytes/sha256.ts'
import { readIndex, shardPath } from '../../../pretrained/gguf/gguf-file.ts'
import { type GgufShard, HEADER_SHARD, shardBytes, shardIn } from '../../../pretrained/gguf/gguf-shards.ts'
import { invalidModel } from '../../../pretrained/invalid-model.ts'
import { indexOf, stageShards } from '../../../run/model-files/base-index.ts'
import type { FileContent, ModelCache } from '../../../run/model-files/model-cache.ts'
import type { BaseFile, ModelFile } from '../../../run/specification/model-file-settings.ts'
import type { OnProgress } from '../fetch-progress.ts'
import type { ServedFile } from './serve-models.ts'
import { servedFile } from './served-file.ts'

// Transfers the frozen base of a run with pipeline `stages`, of which each peer needs only its own blocks. The run's id
// pins an index, and the index every shard, so each travels and is verified like a model file of its own.

/** Returns the index and the shards of a whole file, by their hashes. */
export async function servedShards(
  path: string,
  sha256: string,
  cache: ModelCache,
  signal: AbortSignal,
): Promise<Map<string, ServedFile>> {
  const { shards, content } = await indexOf(path, sha256, cache, signal)
  const served = new Map(
    shards.map(shard => [shard.sha256, servedFile(path, shardBytes(shard), file => shardIn(file, shard))]),
  )
  return served.set(sha256Of(content), {
    bytes: content.length,
    async *read(begin, end) {
      yield content.subarray(begin, end)
    },
  })
}

export interface ShardSupply {
  cache: ModelCache
  /** Verifies a file of a cache, or fetches it. @returns its path */
  obtain(file: ModelFile, cache: ModelCache, onProgress?: OnProgress): Promise<string>
  progress(name: string): OnProgress
  /** Lets other peers fetch a file, if this run may have it. */
  offer(file: FileContent, path: string): Promise<void>
}

/**
 * Fetches the shards of one stage that are not on disk.
 * @returns the path of the index, which opens like the GGUF file
 * @throws MurmurError `CHECKPOINT_INVALID` for an index that does not fit the base; whatever `obtain` throws
 */
export async function obtainStage(
  { cache, obtain, offer, progress }: ShardSupply,
  base: Required<BaseFile>,
  { stage, stages, stageBlocks }: { stage: number; stages: number; stageBlocks?: readonly number[] | undefined },
): Promise<string> {
  const path = await obtain({ ...base.index, file: `${base.file} (index)` }, cache.indexes)
  const shards = await readIndex(path)
  if (bytesOf(shards) !== base.bytes)
    throw invalidModel(base.file, `expected an index of ${base.bytes} bytes of shards`)
  const fileOf = (shard: GgufShard): ModelFile => ({
    file: `${base.file} (${shard.name})`,
    sha256: shard.sha256,
    bytes: shardBytes(shard),
  })
  // Offers every shard on disk, also those of a stage that this peer hosted earlier, which nobody else may have.
  for (const shard of shards)
    if (await cache.shards.has(fileOf(shard))) await offer(fileOf(shard), shardPath(path, shard))
  const take = async (names: readonly string[]): Promise<void> => {
    const wanted = shards.filter(({ name }) => names.includes(name))
    const report = progress(`${base.file} (stage-${stage})`)
    for (const [i, shard] of wanted.entries()) {
      const before = bytesOf(wanted.slice(0, i))
      const total = bytesOf(wanted)
      await obtain(fileOf(shard), cache.shards, done => report(before + done, total))
    }
  }
  await take([HEADER_SHARD])
  await take((await stageShards(path, stages, stageBlocks))[stage]!)
  return path
}

const bytesOf = (shards: readonly GgufShard[]): number => shards.reduce((sum, shard) => sum + shardBytes(shard), 0)
