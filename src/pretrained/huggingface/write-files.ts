import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { blockFormats, formatNumbers } from '../../compute/weights/block-formats.ts'
import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { storageError } from '../../core/files/storage.ts'
import { isGain } from '../architectures/architecture.ts'
import { type ModelMarks, marksMetadata } from '../model-marks.ts'
import { StagedFiles } from '../staged-files.ts'
import type { TensorReader } from '../streamed-model.ts'
import { elements, encodeHeader, type StoredTensor } from './safetensors.ts'

/** The contents of files by name, whole or in chunks; `null` for a file that must not be there. */
export type FolderFiles = Readonly<
  Record<string, string | Uint8Array | Iterable<Uint8Array> | AsyncIterable<Uint8Array> | null>
>

/** Tensors whose values lie one after the other. */
export interface FlatWeights {
  tensors: readonly StoredTensor[]
  parameters: Float32Array
}

export const jsonFile = (value: object): string => `${JSON.stringify(value, null, 2)}\n`

/** Tensors that are read as they are written. */
export interface StreamedWeights {
  tensors: readonly StoredTensor[]
  read: TensorReader
}

/** The safetensors names of the dtypes that can be written, by PyTorch's names. */
export const FLOAT_DTYPES = { float32: 'F32', float16: 'F16', bfloat16: 'BF16' } as const
export type FloatDtype = keyof typeof FLOAT_DTYPES

/**
 * Yields the bytes of a safetensors file for Hugging Face's libraries.
 * @param gainOffset what is subtracted from the gains of norms: see `Architecture`
 */
export async function* weightsFile(
  weights: (FlatWeights | StreamedWeights) & ModelMarks,
  gainOffset = 0,
  precision: FloatDtype = 'float32',
): AsyncGenerator<Uint8Array> {
  const dtype = FLOAT_DTYPES[precision]
  const metadata = { format: 'pt', ...marksMetadata(weights) }
  yield encodeHeader({ tensors: weights.tensors.map(tensor => ({ ...tensor, dtype })), metadata })
  let end = 0
  for (const { name, shape } of weights.tensors) {
    const begin = end
    end += elements(shape)
    for await (const values of 'read' in weights ? weights.read(name) : [weights.parameters.subarray(begin, end)])
      yield* encodeFloats(gainOffset && isGain(name) ? values.map(value => value - gainOffset) : values, precision)
  }
}

/** The number of values that are encoded at a time. */
const CHUNK = 1 << 20

/** Yields the values' bytes in chunks, each of which is freed when the next is asked for. */
export function* encodeFloats(values: Float32Array, dtype: FloatDtype): Generator<Uint8Array> {
  const format = blockFormats[formatNumbers[FLOAT_DTYPES[dtype]]]!
  for (let at = 0; at < values.length; at += CHUNK) {
    const some = values.subarray(at, at + CHUNK)
    const bytes = new Uint8Array(some.length * format.bytes)
    format.encode!(some, new DataView(bytes.buffer))
    yield bytes
    freeBytes(bytes)
  }
}

/**
 * Writes all files or none.
 * @param outer the files of a larger export that these belong to
 * @returns the paths written
 * @throws MurmurError `STORAGE_FAILED`; the signal's reason
 */
export async function writeFiles(
  directory: string,
  files: FolderFiles,
  signal?: AbortSignal,
  outer?: StagedFiles,
): Promise<string[]> {
  const write = async (staged: StagedFiles): Promise<void> => {
    await staged.makeFolder(directory)
    for (const [name, content] of Object.entries(files)) {
      const path = join(directory, name)
      if (content === null) staged.remove(path)
      else await staged.write(path, temporary => writeFile(temporary, content, { flush: true, signal }))
    }
  }
  await StagedFiles.during(write, outer).catch((error: unknown) => {
    signal?.throwIfAborted()
    throw storageError('write the model to', directory, error)
  })
  return Object.keys(files).flatMap(name => (files[name] === null ? [] : join(directory, name)))
}
