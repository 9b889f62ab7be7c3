import { readFile, rm, stat, writeFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { isErrorCode, usage } from '../../core/errors.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { storageError } from '../../core/files/storage.ts'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { checkTag } from '../../core/stored-formats.ts'
import { systemClock } from '../../core/time/clock.ts'
import { fingerprint } from '../../pretrained/fingerprint.ts'
import { folderPieces } from '../../pretrained/gguf/folder-to-gguf.ts'
import { hashGguf, withGgufFile } from '../../pretrained/gguf/gguf-file.ts'
import type { GgufPiece } from '../../pretrained/gguf/gguf-view.ts'
import { hashPieces, type WrittenPieces } from '../../pretrained/gguf/write-pieces.ts'
import { FOLDER_READER, folderName, isModelFolder } from '../../pretrained/huggingface/model-folder.ts'
import { FIRST_READER } from '../migrations/model-folder.ts'
import { changedMeanwhile, type FileContent, ModelCache, type StoreInit } from './model-cache.ts'

interface ConvertInit extends StoreInit {
  /** Whether only the hash is wanted, so that the model need not enter the cache. @default false */
  onlyHashes?: boolean
}

/**
 * Stores a transformers folder as a lossless GGUF file in the cache, so that hashing, transfer and adapters know one
 * kind of file. It is converted again only if one of its files has changed.
 * @param pinned the hashes that stored runs name. A conversion that gives one of them is preferred.
 * @throws MurmurError see `folderPieces` and `madeOnce`
 */
export async function convertedFolder(
  folder: string,
  cache: ModelCache,
  init: ConvertInit,
  pinned: readonly string[] = [],
): Promise<FileContent> {
  const task = `converting ${folderName(folder)} to GGUF, once`
  const [current, first] = [FOLDER_READER, FIRST_READER].map(reader => {
    const pieces = (): Promise<GgufPiece[]> => folderPieces(folder, init.signal, reader)
    return conversion({ path: folder, task, cacheKey: reader.cacheKey, pieces }, cache, init)
  })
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
 * Stores a GGUF model in the cache. The files of a split one become the one that they were cut from.
 * @throws MurmurError see `withGgufFile` and `madeOnce`
 */
export async function storedGguf(path: string, cache: ModelCache, init: StoreInit): Promise<FileContent> {
  const pieces = (): Promise<readonly GgufPiece[]> =>
    withGgufFile(path, async file => file.pieces ?? [{ path, begin: 0, length: (await file.stat()).size }])
  const task = `reading ${basename(path)}, once`
  return await conversion({ path, task, cacheKey: files => ({ splits: files }), pieces }, cache, init).make()
}

/** The content of a conversion, and what is to enter the cache, if anything. */
type Converted = FileContent & { written?: WrittenPieces }

interface Convertible {
  path: string
  /** What the user is told while it is converted. */
  task: string
  /** Returns the key under which the result for a fingerprint of the files is noted. */
  cacheKey(files: unknown): unknown
  pieces(): Promise<readonly GgufPiece[]>
}

/** Returns functions that find and make one conversion of a model's files. */
function conversion(
  { path, task, cacheKey, pieces }: Convertible,
  cache: ModelCache,
  init: ConvertInit,
): { find(): Promise<FileContent | undefined>; make(): Promise<FileContent> } {
  const { signal, onProgress, onlyHashes, isFetchable } = init
  // A hard link changes a file's fingerprint, so the note moves when a view is made.
  const currentNote = async (): Promise<string> => cache.notePath('conversions', cacheKey(await fingerprint(path)))
  const report = () => onProgress?.({ task })
  const find = async () => {
    const note = await currentNote()
    // Without a readable note, the folder is converted again.
    const text = checkTag('conversion', note, await readFile(note, 'utf8').catch(() => ''))
    const [, sha256, bytes] = /^([0-9a-f]{64}) (\d+)\n$/.exec(text) ?? []
    const content = sha256 === undefined ? undefined : { sha256, bytes: Number(bytes) }
    return content && (onlyHashes || (await cache.find(content, signal))) ? content : undefined
  }
  const hash = async (): Promise<Converted> => await hashPieces(await pieces(), signal)
  const write = async (file: string): Promise<Converted> => {
    try {
      const written = await cache.write(file, await pieces(), init)
      return { ...written, written }
    } catch (error) {
      // Files that were only touched or moved need no room, since the cache has their content.
      const content = isErrorCode(error, 'STORAGE_FAILED') && (await hash())
      if (content && (await cache.find(content, signal))) return content
      throw error
    }
  }
  const convert = async (note: string): Promise<FileContent> => {
    report()
    const file = `${note}.gguf`
    try {
      const made = onlyHashes ? await hash() : await write(file)
      const { sha256, bytes } = made
      collectGarbage() // or the buffers would count against the memory of the training that follows
      const isUnchanged = (await currentNote()) === note
      // A copy could hold parts of two models. The Hub's files change only their times, when they get a link.
      if (!onlyHashes && !isUnchanged && !isFetchable) throw changedMeanwhile(path)
      if (made.written) await cache.adopt(made.written, init)
      if (isUnchanged) await writeFile(await currentNote(), `${sha256} ${bytes}\n`)
      return { sha256, bytes }
    } catch (error) {
      throw storageError('write the model', file, error)
    } finally {
      await rm(file, { force: true })
    }
  }
  const make = async (): Promise<FileContent> => {
    const note = await currentNote()
    return await madeOnce(systemClock, { path: note, find, make: () => convert(note), onWaiting: report }, signal)
  }
  return { find, make }
}

/**
 * Returns the SHA-256 by which runs and peers know a model: that of its file, or of what its folder is converted to.
 * The model does not enter the cache.
 * @param pinned see `convertedFolder`
 */
export async function modelHash(path: string, signal: AbortSignal, pinned?: string): Promise<string> {
  if ((await stat(path)).isFile()) return (await hashGguf(path, signal)).sha256
  if (await isModelFolder(path))
    return (await convertedFolder(path, new ModelCache(), { signal, onlyHashes: true }, pinned ? [pinned] : [])).sha256
  throw usage(`Expected a GGUF file or a folder with config.json, got ${path}`)
}
