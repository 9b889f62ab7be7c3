import { Dequantizer } from '../../compute/weights/dequantizer.ts'
import { StoredRows } from '../../compute/weights/row-order.ts'
import { freeBytes, rawBytes } from '../../core/bytes/raw-bytes.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { readAll } from '../huggingface/safetensors-file.ts'
import { invalidModel } from '../invalid-model.ts'
import type { GgufHeader, GgufTensor } from './gguf-header.ts'
import { ROPE_TENSORS, type StoredModel } from './stored-model.ts'

/** The approximate number of values that are converted at a time. */
const CHUNK = 1 << 20

/** The tensors of an open GGUF file, for a model of this project. */
export interface GgufWeights {
  file: ReadableFile
  path: string
  tensors: GgufHeader['tensors']
  stored: StoredModel
}

/** Checks a file's tensors against a model's. @throws MurmurError `CHECKPOINT_INVALID` naming the first misfit */
export function requireTensors({ path, tensors, stored }: Omit<GgufWeights, 'file'>, layout: ParameterLayout): void {
  const wanted = new Set([stored.repeated, ...Object.values(ROPE_TENSORS)])
  for (const { name, shape } of layout.tensors) {
    const own = stored.nameOf(name)
    wanted.add(own)
    const expected = stored.orderOf(name).kind === 'transposed' ? shape.toReversed() : shape
    const found = tensors.get(own)
    if (found?.shape.join() !== expected.join()) {
      throw invalidModel(path, `expected tensor ${own} [${expected}], found ${found ? `[${found.shape}]` : 'none'}`)
    }
    if (!found.format.decode)
      throw invalidModel(path, `expected tensor ${own} in a format that murmur reads, found ${found.format.name}`)
  }
  const strange = tensors.keys().find(name => !wanted.has(name))
  if (strange !== undefined) throw invalidModel(path, `the model has no tensor ${strange}`)
}

/** Fills `into` with the values of the layout's tensors, as float32. @throws MurmurError `CHECKPOINT_INVALID` */
export async function readGgufTensors(
  weights: GgufWeights,
  layout: ParameterLayout,
  into: Float32Array,
  skip = 0,
): Promise<void> {
  const { tensors, stored } = weights
  for (const { name, offset, length } of layout.tensors) {
    const own = stored.nameOf(name)
    const { shape, format, begin } = tensors.get(own)!
    const columns = shape.at(-1)!
    const tensor = { format, shape: [length / columns, columns], begin: begin + (skip / format.values) * format.bytes }
    const rows = new StoredRows(stored.orderOf(name), tensor.shape, into.subarray(offset, offset + length))
    for await (const { first, values } of chunksOf(weights, tensor, rows)) rows.set(first, values)
  }
}

/** The number of values in the longest quantization block. Every format's block length divides it. */
const LONGEST_BLOCK = 256
let dequantizer: Dequantizer | undefined

/** Yields a tensor as float32, some whole rows at a time. Each chunk is overwritten by the next. */
async function* chunksOf(
  { file, path }: GgufWeights,
  { format, begin }: GgufTensor,
  { rows, columns }: StoredRows,
): AsyncGenerator<{ first: number; values: Float32Array }> {
  const atOnce = Math.min(rows, Math.ceil(CHUNK / columns))
  const values = new Float32Array(atOnce * columns)
  const bytes = new Uint8Array((values.length / format.values) * format.bytes)
  const rowBytes = bytes.length / atOnce
  dequantizer ??= new Dequantizer(LONGEST_BLOCK)
  const flat = { path, offset: begin, format: format.name, shape: [LONGEST_BLOCK], order: { kind: 'same' } } as const
  for (let first = 0; first < rows; first += atOnce) {
    const count = Math.min(atOnce, rows - first)
    await readAll(file, bytes.subarray(0, count * rowBytes), begin + first * rowBytes, path)
    const some = values.subarray(0, count * columns)
    dequantizer.expand(flat, bytes, some)
    yield { first, values: some }
  }
  // V8 would collect the whole heap, with the tokenizer in it, after every 64 MB of buffers that are left to it.
  for (const buffer of [bytes, rawBytes(values)]) freeBytes(buffer)
}
