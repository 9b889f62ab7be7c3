import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { rawBytes } from '../../core/raw-bytes.ts'
import { replaceFile } from '../../core/replace-file.ts'
import { makeDirectory, storageError, syncDirectory } from '../../core/storage.ts'
import { isGain } from '../architectures/architecture.ts'
import { elements, encodeHeader, type StoredTensor } from './safetensors.ts'

/** Contents by file name, whole or in parts; `null` for a file that must not be there. */
export type FolderFiles = Readonly<Record<string, string | Uint8Array | Uint8Array[] | null>>

/** Tensors whose values lie one after the other. */
export interface FlatWeights {
  tensors: readonly StoredTensor[]
  parameters: Float32Array
}

export const jsonFile = (value: object): string => `${JSON.stringify(value, null, 2)}\n`

/** A safetensors file for Hugging Face's libraries. @param gainOffset see `Architecture` */
export function weightsFile({ tensors, parameters }: FlatWeights, gainOffset = 0): Uint8Array[] {
  let end = 0
  const contents = tensors.map(({ name, shape }) => {
    const values = parameters.subarray(end, end + elements(shape))
    end += values.length
    return rawBytes(gainOffset && isGain(name) ? values.map(value => value - gainOffset) : values)
  })
  return [encodeHeader({ tensors, metadata: { format: 'pt' } }), ...contents]
}

/**
 * Writes files in order, each whole or not at all: where the last one is, all are.
 * @returns the paths written
 * @throws MurmurError `STORAGE_FAILED`; the signal's reason
 */
export async function writeFiles(directory: string, files: FolderFiles, signal?: AbortSignal): Promise<string[]> {
  try {
    await makeDirectory(directory)
    for (const [name, content] of Object.entries(files)) {
      const path = join(directory, name)
      if (content === null) await rm(path, { force: true })
      else await replaceFile(path, temporary => writeFile(temporary, content, { flush: true, signal }))
    }
    await syncDirectory(directory)
  } catch (error) {
    signal?.throwIfAborted()
    throw storageError('write the model to', directory, error)
  }
  return Object.keys(files).flatMap(name => (files[name] === null ? [] : join(directory, name)))
}
