import { type FileHandle, open, readdir, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MOST_BYTES } from '../../core/files/read-small-file.ts'
import { storageError } from '../../core/files/storage.ts'
import { parseJson } from '../../core/parse-json.ts'
import { type ModelMarks, marksIn } from '../model-marks.ts'
import { invalidCheckpoint, type PlacedTensor } from './safetensors.ts'
import { readHeader } from './safetensors-file.ts'

/** A tensor, and the file in which its values are. */
export interface FiledTensor extends PlacedTensor {
  file: string
  /** The position of the tensor's first byte in the file. */
  begin: number
}

interface FoundTensors {
  /** The only file, or the index of several. */
  file: string
  metadata: Readonly<Record<string, string>>
  tensors: readonly FiledTensor[]
}

/**
 * Finds the tensors of a safetensors file, of a folder's `model.safetensors` or its shards, or of a run directory's
 * newest checkpoint.
 * @throws MurmurError `CHECKPOINT_INVALID`
 */
export async function findTensors(path: string): Promise<FoundTensors> {
  const file = await weightsFile(path)
  const files = file.endsWith(INDEX) ? await filesOf(file) : [file]
  const headers = await Promise.all(files.map(readTensors))
  return { file, metadata: headers[0]?.metadata ?? {}, tensors: headers.flatMap(({ tensors }) => tensors) }
}

/**
 * Reads the marks of the weights that `findTensors` finds.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function marksOfWeights(path: string): Promise<ModelMarks> {
  const { metadata } = await findTensors(path).catch((error: NodeJS.ErrnoException) => {
    throw storageError('read the weights', error.path ?? path, error)
  })
  return marksIn(metadata)
}

/** The file that lists the shards of weights that are split over several files. */
export const INDEX = 'model.safetensors.index.json'
/** The most files of weights, since they are all open at once. */
const MOST_FILES = 500

const indexSchema = z.object({ weight_map: z.record(z.string(), z.string()) })

/** Returns the files that an index names. @throws MurmurError `CHECKPOINT_INVALID` unless they are beside it */
export async function filesOf(index: string): Promise<string[]> {
  const content = await readEditedFile(index, MOST_BYTES.long).catch((error: Error) => {
    throw invalidCheckpoint(index, error.message)
  })
  const { data } = indexSchema.safeParse(parseJson(content))
  const names = [...new Set(Object.values(data?.weight_map ?? {}))]
  if (names.length > 0 && names.length <= MOST_FILES && names.every(name => basename(name) === name))
    return names.map(name => join(dirname(index), name))
  throw invalidCheckpoint(index, `expected the names of 1 to ${MOST_FILES} files beside it`)
}

async function readTensors(
  file: string,
): Promise<{ metadata: Readonly<Record<string, string>>; tensors: FiledTensor[] }> {
  const { header, start } = await withFile(file, handle => readHeader(handle, file))
  const tensors = header.tensors.map(tensor => ({ ...tensor, file, begin: start + tensor.begin }))
  return { metadata: header.metadata, tensors }
}

/** Resolves a folder to its `model.safetensors` or index, and a run directory to its newest checkpoint. */
async function weightsFile(path: string): Promise<string> {
  if (!(await stat(path)).isDirectory()) return path
  for (const folder of [path, join(path, 'checkpoints')]) {
    // Opening the file returned below reports what is missing.
    const names = await readdir(folder).catch((): string[] => [])
    const weights = ['model.safetensors', INDEX].find(name => names.includes(name))
    if (weights) return join(folder, weights)
    const newest = names
      .filter(name => /^checkpoint-\d+\.safetensors$/.test(name))
      .toSorted()
      .at(-1)
    if (newest) return join(folder, newest)
  }
  return join(path, 'model.safetensors')
}

export async function withFile<T>(path: string, task: (file: FileHandle) => Promise<T>): Promise<T> {
  await using file = await open(path, 'r')
  return await task(file)
}
