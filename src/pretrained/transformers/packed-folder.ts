import * as z from 'zod'
import type { TransformersModel } from '../../compute/models/frozen-model.ts'
import { type ModelOutline, needsPytorch, outlineSchema } from '../../compute/models/outline.ts'
import { readRange } from '../../compute/weights/read-stored.ts'
import type { StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { precisionOf } from '../../compute/weights/tensor-format.ts'
import type { GgufHeader } from '../gguf/gguf-header.ts'
import type { GgufPiece } from '../gguf/gguf-view.ts'
import { encodeGgufHeader, type StoredValues } from '../gguf/header-bytes.ts'
import { withPlainNumbers } from '../huggingface/config-floats.ts'
import { elementBytes, elements, type TensorDtype } from '../huggingface/safetensors.ts'
import { invalidModel } from '../invalid-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { readFields } from '../read-fields.ts'

// Runs hash and send a base as one file. For an architecture that only transformers knows, that is a GGUF header with the tokenizer and
// a manifest, followed by the bytes of the tensors. GGUF's own list of tensors allows too few axes and dtypes.

const MANIFEST = 'transformers.manifest'

const manifestSchema = z.object({
  config: z.record(z.string(), z.unknown()),
  outline: outlineSchema,
  tensors: z.array(
    z.object({ name: z.string(), format: z.enum(Object.keys(elementBytes)), shape: z.array(z.int().min(0)).max(16) }),
  ),
})

type Weights = Pick<DescribedModel, 'settings' | 'vocabulary' | 'precision' | 'read' | 'outlined'>

/** Returns the fields of a `DescribedModel` that are special to an architecture that only transformers knows. */
export const outlinedWeights = (outline: ModelOutline, model: TransformersModel): Weights => ({
  settings: { context: outline.context },
  vocabulary: outline.vocabulary,
  precision: precisionOf(Object.values(model.tensors)),
  outlined: { outline, model },
  read: () => Promise.reject(needsPytorch()),
})

const bytesOf = ({ format, shape }: Pick<StoredTensor, 'format' | 'shape'>): number =>
  elementBytes[format as TensorDtype] * elements(shape)

const CHUNK = 1 << 22

/** Yields a tensor's bytes as they are stored, 4 MiB at a time. */
export function* storedChunks(tensor: StoredTensor): Generator<Uint8Array> {
  for (let at = 0; at < bytesOf(tensor); at += CHUNK) {
    const into = new Uint8Array(Math.min(CHUNK, bytesOf(tensor) - at))
    readRange({ path: tensor.path, offset: tensor.offset + at, into })
    yield into
  }
}

/** Returns the pieces of the packed file. Its bytes depend neither on the folder's name nor on how its weights are sharded. */
export function packFolder(described: DescribedModel, tokenizer: StoredValues): GgufPiece[] {
  const { outline, model } = described.outlined!
  // Stored runs pin the hash of a file without tags.
  const { _name_or_path, transformers_version, ...config } = outline.needsFloats
    ? model.config
    : withPlainNumbers(model.config)
  const sorted = Object.entries(model.tensors).toSorted(([a], [b]) => (a < b ? -1 : 1))
  const tensors = sorted.map(([name, { format, shape }]) => ({ name, format, shape }))
  const metadata: StoredValues = {
    'general.architecture': { type: 'string', value: 'transformers' },
    [MANIFEST]: { type: 'string', value: JSON.stringify({ config, outline, tensors }) },
    ...tokenizer,
  }
  const ranges = sorted.map(([, tensor]) => ({ path: tensor.path, begin: tensor.offset, length: bytesOf(tensor) }))
  return [encodeGgufHeader(metadata, []), ...ranges]
}

/**
 * Reads the manifest of a packed file. The file may come from a peer, so its tensors can lie nowhere but inside it.
 * @returns undefined for an ordinary GGUF file
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export function packedWeights({ metadata, start }: GgufHeader, path: string, size: number): Weights | undefined {
  if (!metadata.has(MANIFEST)) return undefined
  const { config, outline, tensors } = readFields(manifestSchema, {
    path,
    values: parse(String(metadata.get(MANIFEST)), path),
  })
  let end = start
  const placed = tensors.map(({ name, ...tensor }): [string, StoredTensor] => {
    end += bytesOf(tensor)
    return [name, { ...tensor, path, offset: end - bytesOf(tensor), order: { kind: 'same' } }]
  })
  if (end !== size) throw invalidModel(path, `expected ${end} bytes, found ${size}`)
  if (outline.layers.reduce((sum, { shape }) => sum + elements(shape), 0) > size)
    throw invalidModel(path, 'its config.json describes more weights than it has')
  return outlinedWeights(outline, { config, tensors: Object.fromEntries(placed) })
}

function parse(json: string, path: string): Record<string, unknown> {
  try {
    return { ...JSON.parse(json) }
  } catch (cause) {
    throw invalidModel(path, `expected JSON in ${MANIFEST}`, cause)
  }
}
