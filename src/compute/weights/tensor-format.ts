import type { WeightFormat } from '../decoder/weight-format.ts'
import type { Model } from '../models/model.ts'
import { blockFormats, formatNumbers } from './block-formats.ts'

export type GgufWeightFormat = WeightFormat | 'float16' | 'bfloat16'

const { F32, F16, BF16, Q8_0, Q4_0 } = formatNumbers

/** For each precision, the format of the matrices between layers, and that of the token embedding and the head. */
const formats = {
  float32: { matrix: F32, table: F32 },
  float16: { matrix: F16, table: F16 },
  bfloat16: { matrix: BF16, table: BF16 },
  int8: { matrix: Q8_0, table: Q8_0 },
  // Rounding the embedding or the head to 4 bits costs more than the bytes save.
  int4: { matrix: Q4_0, table: Q8_0 },
} as const

/**
 * Returns the number of the block format that holds a tensor of a `gpt` or `llama`, both in a file and in
 * quantization-aware training.
 */
export function tensorFormat(
  { parameters }: Pick<Model, 'parameters'>,
  name: string,
  weights: GgufWeightFormat,
): number {
  const index = parameters.findIndex(parameter => parameter.name === name)
  const { shape, part, matrices, inputsAxis = 1 } = parameters[index]!
  // Parameters are in data-flow order, so the token embedding is the first.
  const isTable = index === 0 || (part === 'head' && shape.length === 2)
  if (matrices === undefined && !isTable) return F32
  const format = formats[weights][isTable ? 'table' : 'matrix']
  return shape[inputsAxis]! % blockFormats[format]!.values === 0 ? format : F16
}

/**
 * Returns the writable format that is nearest to that of most of the matrices. The tensors' formats are named as in
 * GGUF and safetensors.
 */
export function precisionOf(tensors: readonly { shape: readonly number[]; format: string }[]): GgufWeightFormat {
  const matrices = tensors.filter(({ shape }) => shape.length > 1)
  const groups = [...Map.groupBy(matrices, ({ format }) => format)]
  const name = groups.toSorted(([, a], [, b]) => b.length - a.length)[0]?.[0] ?? 'F32'
  const floats: Record<string, GgufWeightFormat> = { F32: 'float32', F16: 'float16', BF16: 'bfloat16' }
  return floats[name] ?? (/Q[1-4]/.test(name) ? 'int4' : 'int8')
}
