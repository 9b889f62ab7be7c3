import type { RowOrder } from '../../compute/weights/row-order.ts'
import { layoutParameters, type TensorSpec } from '../../core/layout.ts'
import { invalidModel } from '../invalid-model.ts'
import { readStored } from './describe-gguf.ts'
import { readIndex, shardPath, withGgufFile } from './gguf-file.ts'
import { INDEX_EXTENSION, placeInShards } from './gguf-shards.ts'
import { requireTensors } from './gguf-weights.ts'

interface StoredTensor {
  path: string
  offset: number
  format: string
  shape: readonly number[]
  order: RowOrder
}

/**
 * Where each parameter of a model is on disk, for a thread that reads weights itself.
 * @param path a single GGUF file or an index of shards, as the model cache keeps them
 * @param parameters all of the model's
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function locateGgufTensors(
  path: string,
  parameters: readonly TensorSpec[],
): Promise<(parameter: string) => StoredTensor> {
  const { tensors, stored } = await withGgufFile(path, file => readStored(file, path))
  requireTensors({ path, tensors, stored }, layoutParameters(parameters))
  const shards = path.endsWith(INDEX_EXTENSION) ? await readIndex(path) : undefined
  return parameter => {
    const { begin, format, shape } = tensors.get(stored.nameOf(parameter))!
    const tensor = { format: format.name, shape, order: stored.orderOf(parameter) }
    if (!shards) return { ...tensor, path, offset: begin }
    const place = placeInShards(shards, begin)
    if (!place) throw invalidModel(path, `no shard holds ${parameter}`)
    return { ...tensor, path: shardPath(path, place.shard), offset: place.offset }
  }
}
