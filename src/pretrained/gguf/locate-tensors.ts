import { formatOfModel } from '../../compute/data/text-format.ts'
import type { StoredBase } from '../../compute/models/frozen-model.ts'
import type { StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { layoutParameters, type TensorSpec } from '../../core/layout.ts'
import { invalidModel } from '../invalid-model.ts'
import { createDescribed } from '../load-model.ts'
import { readStored } from './describe-gguf.ts'
import { readIndex, shardPath, withGgufFile } from './gguf-file.ts'
import { INDEX_EXTENSION, placeInShards } from './gguf-shards.ts'
import { requireTensors } from './gguf-weights.ts'
import { describeGguf } from './open-gguf.ts'

/**
 * A base model without its weights, for a thread that reads them itself.
 * @param path a single GGUF file or an index of shards, as the model cache keeps them
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function storedBase(path: string): Promise<StoredBase> {
  const described = await describeGguf(path)
  const { settings, model } = await createDescribed(described)
  const locate = await locateGgufTensors(path, model.parameters)
  const tensors = Object.fromEntries(model.parameters.map(({ name }) => [name, locate(name)]))
  return { settings, vocabulary: model.vocabulary, tensors, format: formatOfModel(described) }
}

async function locateGgufTensors(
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
