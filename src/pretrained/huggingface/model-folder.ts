import { basename, dirname, resolve } from 'node:path'
import type { TransformersModel } from '../../compute/models/frozen-model.ts'
import type { ModelOutline } from '../../compute/models/outline.ts'
import { storageError } from '../../core/files/storage.ts'
import { snapshotName } from '../hub/hub-cache.ts'
import { invalidModel } from '../invalid-model.ts'
import type { ModelTokens } from '../language-model.ts'
import type { DescribedModel } from '../load-model.ts'
import { outlineConfig } from '../transformers/outline-config.ts'
import { outlinedWeights } from '../transformers/packed-folder.ts'
import { folderTokens } from './folder-tokens.ts'
import { peftFolderOf } from './peft-config.ts'
import { readJson, readTaggedConfig, readText } from './read-json.ts'
import { findTensors, marksOfWeights } from './weight-files.ts'
import { openWeights } from './weights.ts'

const CONFIG = 'config.json'

/** Whether a folder holds a model as transformers does, and no run. */
export async function isModelFolder(path: string): Promise<boolean> {
  return (await readText(path, CONFIG)) !== undefined
}

/** Returns the model or adapter folder that a path means, which may also name its weights file; otherwise undefined. */
export async function modelFolderOf(path: string): Promise<string | undefined> {
  const folder = /^model\.safetensors(\.index\.json)?$/.test(basename(path)) ? dirname(path) : path
  return (await isModelFolder(folder)) ? folder : peftFolderOf(path)
}

/** Returns the name by which clients ask for the model in a folder. */
export const folderName = (path: string): string => snapshotName(resolve(path)) ?? basename(resolve(path))

/** What is read of a folder beside its weights. Runs pin the hash of the result, so a reader never changes. */
export interface FolderReader {
  /** Returns the key under which this reader's result for a folder's fingerprint is cached. */
  cacheKey(files: unknown): unknown
  outline(found: ModelOutline): ModelOutline
  tokens(path: string, config: Readonly<Record<string, unknown>>): Promise<ModelTokens>
}

export const FOLDER_READER: FolderReader = {
  cacheKey: files => ({ reader: 2, files }),
  outline: found => found,
  tokens: folderTokens,
}

/**
 * Describes the model in a folder that `save_pretrained` of Hugging Face's transformers wrote, without reading weights.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`, `STORAGE_FAILED`
 */
export async function describeModelFolder(
  path: string,
  signal?: AbortSignal,
  reader: FolderReader = FOLDER_READER,
): Promise<DescribedModel> {
  if (peftFolderOf(path)) {
    const uses = 'pass it to `murmur serve` or `murmur generate`, or train it further with --weights'
    throw invalidModel(path, `expected a whole model, found a PEFT adapter: ${uses}`)
  }
  const config = await readJson(path, CONFIG)
  const found = await outlineConfig(path, await readTaggedConfig(path), signal)
  if (found) {
    const outline = reader.outline(found)
    const tokens = await reader.tokens(path, {
      ...(config.text_config as object),
      ...config,
      vocab_size: outline.vocabulary,
    })
    const weights = outlinedWeights(outline, await transformersFolder(path))
    return { name: folderName(path), path, ...tokens, ...weights, ...(await marksOfWeights(path)) }
  }
  const weights = await openWeights(path)
  if (!weights.model) throw invalidModel(path, 'expected the tensors of the architecture in config.json, found others')
  const { settings, vocabulary } = weights.model
  return {
    name: folderName(path),
    path,
    ...(await reader.tokens(path, config)),
    ...(await marksOfWeights(path)),
    settings,
    vocabulary,
    precision: weights.precision,
    read: (...what) => weights.read(...what),
  }
}

/**
 * Returns a folder's config and the locations of its tensors, for the PyTorch backend.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function transformersFolder(path: string): Promise<TransformersModel> {
  const { tensors } = await findTensors(path).catch((error: NodeJS.ErrnoException) => {
    throw storageError('read the weights', error.path ?? path, error)
  })
  const stored = tensors.map(({ name, file, begin, dtype, shape }) => [
    name,
    { path: file, offset: begin, format: dtype, shape, order: { kind: 'same' } },
  ])
  return { config: await readTaggedConfig(path), tensors: Object.fromEntries(stored) }
}
