import type { StoredBase, TransformersModel } from '../../compute/models/frozen-model.ts'
import { transformerOf } from '../../compute/models/registry.ts'
import type { StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { layoutParameters, type TensorSpec } from '../../core/model/layout.ts'
import { isGain } from '../architectures/architecture.ts'
import { architectureOf } from '../architectures/architectures.ts'
import { createDescribed } from '../load-model.ts'
import { tuningFormat } from '../tuning-format.ts'
import { readStored } from './describe-gguf.ts'
import { inFiles, withGgufFile } from './gguf-file.ts'
import { requireTensors } from './gguf-weights.ts'
import { describeGguf } from './open-gguf.ts'

/**
 * Describes a base model and where its weights are, for a thread that reads them itself.
 * @param path a single GGUF file, a view or an index of shards, as the model cache stores them
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function storedBase(path: string): Promise<StoredBase> {
  const described = await describeGguf(path)
  const { settings, model } = await createDescribed(described)
  const common = { settings, vocabulary: model.vocabulary, format: await tuningFormat(described) }
  const { outlined } = described
  if (outlined) return { ...common, tensors: {}, outline: outlined.outline, transformers: outlined.model }
  const tensors = await locateGgufTensors(path, model.parameters)
  return { ...common, tensors, transformers: forTransformers({ ...common, tensors }) }
}

function forTransformers({ settings, vocabulary, tensors }: StoredBase): TransformersModel | undefined {
  const transformer = transformerOf(settings)
  const architecture = transformer && !transformer.pruned && architectureOf(transformer)
  if (!architecture) return undefined
  const shifted = Object.entries(tensors).map(([name, tensor]) => [
    name,
    isGain(name) ? { ...tensor, minus: architecture.gainOffset } : tensor,
  ])
  // An architecture's default padding token may lie outside the vocabulary.
  const config = {
    ...architecture.write(transformer),
    vocab_size: vocabulary,
    tie_word_embeddings: !('lm_head.weight' in tensors),
    pad_token_id: null,
  }
  return { config, tensors: Object.fromEntries(shifted) }
}

async function locateGgufTensors(
  path: string,
  parameters: readonly TensorSpec[],
): Promise<Readonly<Record<string, StoredTensor>>> {
  const { tensors, stored } = await withGgufFile(path, file => readStored(file, path))
  requireTensors({ path, tensors, stored }, layoutParameters(parameters))
  const located = parameters.map(({ name }) => {
    const { begin, format, shape } = tensors.get(stored.nameOf(name))!
    return [name, { format: format.name, shape, order: stored.orderOf(name), path, offset: begin }]
  })
  return await inFiles(path, Object.fromEntries(located))
}
