import { readFile, rm, stat, writeFile } from 'node:fs/promises'
import { isErrorCode, usage } from '../../core/errors.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { storageError } from '../../core/files/storage.ts'
import { checkTag } from '../../core/stored-formats.ts'
import { systemClock } from '../../core/time/clock.ts'
import { fingerprint } from '../../pretrained/fingerprint.ts'
import { folderToGguf } from '../../pretrained/gguf/folder-to-gguf.ts'
import { hashGguf } from '../../pretrained/gguf/gguf-file.ts'
import {
  FOLDER_READER,
  type FolderReader,
  folderName,
  isModelFolder,
} from '../../pretrained/huggingface/model-folder.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { FIRST_READER } from '../migrations/model-folder.ts'
import { type FileContent, ModelCache } from './model-cache.ts'

/**
 * Stores a transformers folder as a lossless GGUF file in the cache, so that hashing, transfer and adapters know one
 * kind of file. It is converted again only if one of its files has changed.
 * @param pinned the hashes that stored runs name. A conversion that gives one of them is preferred.
 * @throws MurmurError see `folderToGguf` and `madeOnce`
 */
export async function convertedFolder(
  folder: string,
  cache: ModelCache,
  init: FetchInit,
  pinned: readonly string[] = [],
): Promise<FileContent> {
  const files = await fingerprint(folder)
  const [current, first] = [FOLDER_READER, FIRST_READER].map(reader => conversion(folder, files, reader, cache, init))
  if (pinned.length === 0) return await current!.make()
  const failure = (error: unknown): undefined => {
    if (!isErrorCode(error, 'CHECKPOINT_INVALID') && !isErrorCode(error, 'TOKENIZER_INVALID')) throw error
  }
  for (const attempt of [first!.find, current!.make, first!.make]) {
    const content = await attempt().catch(failure)
    if (content && pinned.includes(content.sha256)) return content
  }
  return await current!.make()
}

/**
 * Returns functions that find and make one conversion of a folder.
 * @param files the folder's fingerprint
 */
function conversion(
  folder: string,
  files: unknown,
  reader: FolderReader,
  cache: ModelCache,
  { signal, onProgress }: FetchInit,
): { find(): Promise<FileContent | undefined>; make(): Promise<FileContent> } {
  const note = cache.notePath('conversions', reader.cacheKey(files))
  const report = () => onProgress?.({ task: `converting ${folderName(folder)} to GGUF, once` })
  const find = async () => {
    // Without a readable note, the folder is converted again.
    const text = checkTag('conversion', note, await readFile(note, 'utf8').catch(() => ''))
    const [, sha256, bytes] = /^([0-9a-f]{64}) (\d+)\n$/.exec(text) ?? []
    const content = sha256 === undefined ? undefined : { sha256, bytes: Number(bytes) }
    return content && (await cache.find(content, signal)) ? content : undefined
  }
  const make = async () => {
    report()
    const file = `${note}.gguf`
    try {
      await folderToGguf(folder, file, signal, reader)
      const content = await cache.adopt(file, signal)
      await writeFile(note, `${content.sha256} ${content.bytes}\n`)
      return content
    } catch (error) {
      await rm(file, { force: true })
      throw storageError('write the model', file, error)
    }
  }
  return { find, make: () => madeOnce(systemClock, { path: note, find, make, onWaiting: report }, signal) }
}

/**
 * Returns the SHA-256 by which runs and peers know a model: that of its file, or of what its folder is converted to.
 * @param pinned see `convertedFolder`
 */
export async function modelHash(path: string, signal: AbortSignal, pinned?: string): Promise<string> {
  if ((await stat(path)).isFile()) return (await hashGguf(path, signal)).sha256
  if (await isModelFolder(path))
    return (await convertedFolder(path, new ModelCache(), { signal }, pinned ? [pinned] : [])).sha256
  throw usage(`Expected a GGUF file or a folder with config.json, got ${path}`)
}
