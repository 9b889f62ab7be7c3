import { type AdapterChanges, addChange } from '../../compute/models/adapter-changes.ts'
import type { TransformersModel } from '../../compute/models/frozen-model.ts'
import { Scratch } from '../../compute/weights/scratch.ts'
import { formatOf, type StoredTensor } from '../../compute/weights/stored-tensor.ts'
import { MurmurError } from '../../core/errors.ts'
import { configText } from '../huggingface/config-floats.ts'
import { elements, encodeHeader, type TensorDtype } from '../huggingface/safetensors.ts'
import { tokenizerFiles } from '../huggingface/tokenizer-files.ts'
import { encodeFloats, FLOAT_DTYPES, type FloatDtype, writeFiles } from '../huggingface/write-files.ts'
import { type ModelMarks, marksMetadata } from '../model-marks.ts'
import type { StagedFiles } from '../staged-files.ts'
import type { StreamedModel } from '../streamed-model.ts'
import { storedChunks } from './packed-folder.ts'

type Tensors = TransformersModel['tensors']

/**
 * The keys by which a peer's config.json could make transformers load code or other files when the user opens the
 * export.
 */
const NAMES_CODE =
  /^_(?!_float__$)|_implementation|^(auto_map|custom_pipelines|(quantization|kernel)_config|transformers_weights|model_args)$/

/**
 * Writes a model whose architecture the engine lacks as a transformers folder, with its LoRA merged in. It works tensor
 * by tensor and without Python.
 * @returns the paths written
 * @throws MurmurError `USAGE` if the adapter cannot be merged this way; `STORAGE_FAILED`
 */
export async function writeMerged(
  folder: string,
  model: StreamedModel,
  dtype: FloatDtype,
  signal: AbortSignal,
  staged?: StagedFiles,
): Promise<string[]> {
  const { config, tensors } = model.base.outlined!.model
  const changes = new Map(
    model.model.parameters.flatMap(({ name, shape }) => {
      const change = model.lora?.get(name)
      return change ? [[storedName(name, shape, tensors), change] as const] : []
    }),
  )
  const written = JSON.stringify({ ...config, dtype }, (key, value) => {
    if (NAMES_CODE.test(key)) return undefined
    return key === 'dtype' || key === 'torch_dtype' ? dtype : value
  })
  const files = {
    ...tokenizerFiles(Buffer.from(JSON.stringify(model.tokenizer.json())), model, model.model.context),
    'config.json': configText(JSON.parse(written)),
    'model.safetensors': mergedFile(tensors, changes, dtype, model),
  }
  return await writeFiles(folder, files, signal, staged)
}

const OTHER_TOWERS = /vis(ion|ual)|audio|image|^mtp\./

/**
 * Finds the name under which the files store a weight. transformers renames tensors as it loads them, mostly in their
 * prefix. Only an unambiguous match is accepted.
 */
function storedName(name: string, shape: readonly number[], tensors: Tensors): string {
  const fits = (stored: string): boolean => tensors[stored]?.shape.join() === shape.join() && isFloat(tensors[stored]!)
  if (fits(name)) return name
  const tail = name.slice(name.search(/\.\d+\./))
  const found = Object.keys(tensors).filter(
    stored => stored.endsWith(tail) && !OTHER_TOWERS.test(stored) && fits(stored),
  )
  if (found.length === 1) return found[0]!
  const message = `The base stores ${name} in another form, so murmur cannot merge the adapter: export with --peft, and call PEFT's merge_and_unload`
  throw new MurmurError({ code: 'USAGE', message })
}

const isFloat = ({ format }: StoredTensor): boolean => ['F32', 'F16', 'BF16'].includes(format)

function* mergedFile(
  tensors: Tensors,
  changes: AdapterChanges,
  dtype: FloatDtype,
  mark: ModelMarks,
): Generator<Uint8Array> {
  // Models store sensitive vectors in float32 on purpose.
  const isConverted = (tensor: StoredTensor): boolean =>
    isFloat(tensor) && (tensor.format !== 'F32' || tensor.shape.length > 1)
  const entries = Object.entries(tensors)
  const listed = entries.map(([name, tensor]) => ({
    name,
    shape: tensor.shape,
    dtype: isConverted(tensor) ? FLOAT_DTYPES[dtype] : (tensor.format as TensorDtype),
  }))
  yield encodeHeader({ tensors: listed, metadata: { format: 'pt', ...marksMetadata(mark) } })
  const scratch = new Scratch()
  for (const [name, tensor] of entries) {
    const change = changes.get(name)
    if (change) {
      const values = readWhole(tensor, scratch)
      addChange(values, change)
      yield* encodeFloats(values, dtype)
    } else if (isConverted(tensor)) for (const values of floatChunks(tensor)) yield* encodeFloats(values, dtype)
    else yield* storedChunks(tensor)
  }
}

function readWhole(tensor: StoredTensor, scratch: Scratch): Float32Array {
  const [whole] = scratch.floats([elements(tensor.shape)])
  let offset = 0
  for (const values of floatChunks(tensor)) {
    whole!.set(values, offset)
    offset += values.length
  }
  return whole!
}

function* floatChunks(tensor: StoredTensor): Generator<Float32Array> {
  const format = formatOf(tensor)
  for (const { buffer } of storedChunks(tensor)) {
    const values = new Float32Array(buffer.byteLength / format.bytes)
    format.decode!(new DataView(buffer), values)
    yield values
  }
}
