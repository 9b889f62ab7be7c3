import { precisionOf } from '../../compute/weights/tensor-format.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { invalidModel } from '../invalid-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { marksIn } from '../model-marks.ts'
import { packedWeights } from '../transformers/packed-folder.ts'
import { storedModel } from './architectures.ts'
import { type GgufHeader, readGgufHeader } from './gguf-header.ts'
import { ggufTokens } from './gguf-tokens.ts'
import { readGgufTensors, requireTensors } from './gguf-weights.ts'
import { ROPE_TENSORS, type StoredModel, type Vectors } from './stored-model.ts'

/** Where a GGUF file is read from. */
export interface GgufSource {
  name: string
  /** The file's path, for messages. */
  path: string
  /** Lets a task read the file, which is open until it ends. */
  use<T>(task: (file: ReadableFile) => Promise<T>): Promise<T>
}

/**
 * Describes the model in a GGUF file from its header. The weights are read only when `read` is called.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`; what `use` throws
 */
export async function describeGgufSource({ name, path, use }: GgufSource): Promise<DescribedModel> {
  const { metadata, ...weights } = await use(async file => {
    const header = await readGgufHeader(file, path)
    const packed = packedWeights(header, path, (await file.stat()).size)
    return packed ? { metadata: header.metadata, packed } : await readStored(file, path, header)
  })
  const common = { name, path, ...(await ggufTokens(metadata, path)), ...marksIn(metadata) }
  if ('packed' in weights) return { ...common, ...weights.packed }
  const { tensors, stored } = weights
  return {
    ...common,
    settings: stored.settings,
    vocabulary: tensors.get('token_embd.weight')?.shape[0] ?? 0,
    precision: precisionOf(Array.from(tensors.values(), ({ shape, format }) => ({ shape, format: format.name }))),
    read: async (layout, into, whole, skip) => {
      requireTensors({ path, tensors, stored }, whole)
      await use(file => readGgufTensors({ file, path, tensors, stored }, layout, into, skip))
    },
  }
}

/** Reads the header, and works out how its tensors map to a model. @throws MurmurError `CHECKPOINT_INVALID` */
export async function readStored(
  file: ReadableFile,
  path: string,
  header?: GgufHeader,
): Promise<Pick<GgufHeader, 'metadata' | 'tensors'> & { stored: StoredModel }> {
  const { metadata, tensors } = header ?? (await readGgufHeader(file, path))
  if (Number(metadata.get('split.count')) > 1)
    throw invalidModel(
      path,
      'it is a part of a split model: all parts must keep their names, like model-00001-of-00003.gguf',
    )
  const vectors = await readRopeTensors(file, tensors, path)
  const stored = storedModel(metadata, name => tensors.has(name), path, vectors)
  return { metadata, tensors, stored }
}

const MOST_FACTORS = 2048

/** Reads those of the `ROPE_TENSORS` that a file has. @throws MurmurError `CHECKPOINT_INVALID` */
async function readRopeTensors(file: ReadableFile, tensors: GgufHeader['tensors'], path: string): Promise<Vectors> {
  const vectors: Record<string, number[]> = {}
  for (const name of Object.values(ROPE_TENSORS).filter(name => tensors.has(name))) {
    const { shape, format, begin } = tensors.get(name)!
    if (format.name !== 'F32' || shape.length !== 1 || shape[0]! > MOST_FACTORS) {
      throw invalidModel(path, `expected tensor ${name} to be a short F32 vector, found ${format.name} [${shape}]`)
    }
    const values = new Float32Array(shape[0]!)
    await readAll(file, new Uint8Array(values.buffer), begin, path)
    vectors[name] = [...values]
  }
  return vectors
}
