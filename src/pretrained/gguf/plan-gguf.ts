import { variationsOf } from '../../compute/models/llama-variations.ts'
import { tensorOf } from '../../compute/models/model-memory.ts'
import { type BlockFormat, blockFormats, formatNumbers, losslessFormat } from '../../compute/weights/block-formats.ts'
import { type RowOrder, StoredRows } from '../../compute/weights/row-order.ts'
import { type GgufWeightFormat, tensorFormat } from '../../compute/weights/tensor-format.ts'
import type { LanguageModel } from '../language-model.ts'
import { ggufMarksMetadata } from '../model-marks.ts'
import { refuseSoftPrompt } from '../refuse-soft-prompt.ts'
import { type AnyModel, type StreamedModel, tensorReader } from '../streamed-model.ts'
import { type StoredArchitecture, storeArchitecture } from './architectures.ts'
import { type DescribedTensor, encodeGgufHeader, type StoredValues } from './header-bytes.ts'
import type { StoredModel, Vectors } from './stored-model.ts'
import { samplingMetadata } from './stored-sampling.ts'
import { nameForLlamaCpp } from './stripped-spaces.ts'
import { exactTokenMetadata, type TokenMetadata, tokenMetadata } from './token-metadata.ts'

/** What a GGUF file will hold. */
export interface PlannedGguf {
  header: Uint8Array
  tensors: readonly PlannedTensor[]
  /** The bytes of all tensors, without the header. */
  bytes: number
  warnings: TokenMetadata['warnings']
}

export interface PlannedTensor extends DescribedTensor {
  /** The model's name for the tensor, unless it holds a setting. */
  parameter?: string
  format: BlockFormat
  order: RowOrder
  /** Yields the tensor's rows in order. Tensors may share one buffer, so finish one before reading the next. */
  pieces(): AsyncIterable<StoredRows> | Iterable<StoredRows>
}

/** The values of `general.file_type`, by the format of most of the matrices. */
const fileTypes = { float32: 0, float16: 1, bfloat16: 32, int8: 7, int4: 2 } as const

/**
 * Plans a GGUF file that llama.cpp reads as well, for `writeGguf`. Only matrices are quantized, in blocks of 32, and
 * the token embedding and the head get at least 8 bits. Everything else is float32.
 * @param more metadata that only murmur reads
 * @throws MurmurError `USAGE` for a model that is no GPT or Llama; `TOKENIZER_INVALID`
 */
export async function planGguf(
  model: AnyModel,
  weights: GgufWeightFormat,
  more: StoredValues = {},
): Promise<PlannedGguf> {
  refuseSoftPrompt(model, 'GGUF')
  const architecture = storeArchitecture(model.settings)
  const name = nameForLlamaCpp(model, architecture.values['general.architecture']?.value)
  const general: StoredValues = { ...architecture.values, ...more, 'general.name': { type: 'string', value: name } }
  const tokens = await tokenMetadata(model, model.model.vocabulary, general)
  const metadata: StoredValues = {
    ...general,
    'general.file_type': { type: 'uint32', value: fileTypes[weights] },
    'general.quantization_version': { type: 'uint32', value: 2 },
    ...samplingMetadata(model),
    ...tokens.metadata,
  }
  return {
    ...planned(model, architecture, metadata, name => tensorFormat(model.model, name, weights)),
    warnings: [...architecture.warnings, ...tokens.warnings],
  }
}

/**
 * Plans a file from which murmur reads exactly this model again, and which depends on nothing else, not even its name. It is not for llama.cpp.
 * @throws MurmurError `USAGE` for a model that is no GPT or Llama
 */
export function planLosslessGguf(model: LanguageModel): PlannedGguf {
  return planned(model, ...losslessHeader(model), name => losslessFormat(tensorOf(model.memory, name)))
}

/**
 * Plans the same file as `planLosslessGguf`, for a model that need not fit into memory.
 * @param typeOf gives what `losslessFormat` would for each tensor
 */
export function planStreamedGguf(model: StreamedModel, typeOf: TypeOf): PlannedGguf {
  return planned(model, ...losslessHeader(model), typeOf)
}

function losslessHeader(model: Omit<LanguageModel, 'memory'>): [StoredArchitecture, StoredValues] {
  const { settings } = model
  // Stored runs pin files of plain Llamas that declare no more than the context which murmur computes.
  const isPlain = settings.kind === 'llama' && variationsOf(settings).every(key => key === 'declaredContext')
  const architecture = storeArchitecture(isPlain ? { ...settings, declaredContext: undefined } : settings)
  const metadata = { ...architecture.values, ...exactTokenMetadata(model, model.model.vocabulary) }
  return [architecture, metadata]
}

/** Returns the GGUF number of the format in which a parameter is written. */
type TypeOf = (parameter: string) => number

function planned(
  model: AnyModel,
  { stored, vectors = {} }: StoredArchitecture,
  metadata: StoredValues,
  typeOf: TypeOf,
): PlannedGguf {
  const tensors = [...planVectors(vectors), ...planTensors(model, stored, typeOf)]
  return withHeader({ ...metadata, ...ggufMarksMetadata(model) }, tensors)
}

function withHeader(metadata: StoredValues, tensors: readonly PlannedTensor[]): PlannedGguf {
  const bytes = tensors.reduce((sum, tensor) => sum + tensor.bytes, 0)
  return { header: encodeGgufHeader(metadata, tensors), tensors, bytes, warnings: [] }
}

function planVectors(vectors: Vectors): PlannedTensor[] {
  return Object.entries(vectors).map(([name, numbers]) => {
    const [values, shape, type] = [Float32Array.from(numbers), [numbers.length], formatNumbers.F32]
    const order = { kind: 'same' } as const
    const rows = new StoredRows(order, shape, values)
    return { name, shape, type, format: blockFormats[type]!, order, bytes: values.byteLength, pieces: () => [rows] }
  })
}

function planTensors(model: AnyModel, stored: StoredModel, typeOf: TypeOf): PlannedTensor[] {
  const read = tensorReader(model)
  return model.memory.layout.tensors.map(slot => {
    const { shape, length } = slot
    const name = stored.nameOf(slot.name)
    const order = stored.orderOf(slot.name)
    const own = order.kind === 'transposed' ? shape.toReversed() : shape
    const columns = own.at(-1)!
    const type = typeOf(slot.name)
    const format = blockFormats[type]!
    return {
      name,
      parameter: slot.name,
      shape: own,
      type,
      format,
      order,
      bytes: (length / format.values) * format.bytes,
      async *pieces() {
        for await (const values of read(slot.name))
          yield new StoredRows(order, [values.length / columns, columns], values)
      },
    }
  })
}
