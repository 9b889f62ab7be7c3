import { type FileHandle, open } from 'node:fs/promises'
import { basename } from 'node:path'
import { storageError } from '../../core/storage.ts'
import type { LanguageModel } from '../language-model.ts'
import { type DescribedModel, loadModel } from '../load-model.ts'
import { storedModel } from './architectures.ts'
import { describeGgufSource } from './describe-gguf.ts'
import { type GgufHeader, readGgufHeader } from './gguf-header.ts'
import { readGgufTensors } from './gguf-weights.ts'

/**
 * Opens a GGUF file, the format of llama.cpp.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`; `USAGE` if it needs more memory than is free
 */
export async function openGguf(path: string): Promise<LanguageModel & { path: string }> {
  return await loadModel(await describeGguf(path))
}

/** What a GGUF file says of its model. @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED` */
export async function describeGguf(path: string): Promise<DescribedModel> {
  return await describeGgufSource({ name: basename(path, '.gguf'), path, use: task => withFile(path, task) })
}

/**
 * Reads the parameters of a GGUF file to where those of the same model are.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function readGgufParameters(path: string, { layout, parameters }: LanguageModel['memory']): Promise<void> {
  await withFile(path, async file => {
    const { tensors, metadata } = await readGgufHeader(file, path)
    const stored = storedModel(metadata, name => tensors.has(name), path)
    await readGgufTensors({ file, path, tensors, stored }, layout, parameters)
  })
}

/** What a GGUF file says of itself. @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED` */
export async function ggufMetadata(path: string): Promise<GgufHeader['metadata']> {
  return await withFile(path, async file => (await readGgufHeader(file, path)).metadata)
}

async function withFile<T>(path: string, task: (file: FileHandle, path: string) => Promise<T>): Promise<T> {
  let file: FileHandle | undefined
  try {
    file = await open(path, 'r')
    return await task(file, path)
  } catch (error) {
    throw storageError('read the model', path, error)
  } finally {
    await file?.close()
  }
}
