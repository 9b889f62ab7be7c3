import { existsSync, readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { isErrorCode, MurmurError } from '../../../core/errors.ts'
import { expandHome } from '../../../core/files/home-directory.ts'
import { nextTurn } from '../../../core/time/next-turn.ts'
import type { CorpusDocument, SkippedFile } from '../documents/corpus-document.ts'
import { invalidData, listSome } from '../files/invalid-data.ts'
import { skipWarnings } from '../files/survey-files.ts'
import { findDocuments } from '../paths/find-documents.ts'
import type { TokeniseInit } from '../tokens/tokenise.ts'
import { type ImageHeader, imageHeader, UnusableImage } from './image-header.ts'

export interface ImageFiles {
  folders: readonly string[]
  files: readonly CorpusDocument[]
  /** The files that were left out. The list grows while the files are read. */
  skipped: SkippedFile[]
}

const MAX_MEGABYTES = 256
const SPLIT = /^(train(ing)?|val(id(ation)?)?|test(ing)?)\/[^/]+\//i

export function isFolder(path: string, directory: string): boolean {
  const absolute = resolve(directory, expandHome(path))
  return existsSync(absolute) && statSync(absolute).isDirectory()
}

/**
 * Returns an image's class, which is its folder's name. It is normalised, since macOS decomposes accents in file names.
 */
export const classOf = ({ name }: CorpusDocument): string => name.split('/')[0]!.normalize()

/** Lists the files in class folders. @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID` */
export function findImages(folders: readonly string[], directory: string): ImageFiles {
  const other = folders.find(path => !isFolder(path, directory))
  if (other !== undefined) {
    const path = resolve(directory, expandHome(other))
    const message = existsSync(path)
      ? `${path} is a file, but this model trains on a folder of images, or on two IDX files: the images and their labels. A table of numbers needs your own PyTorch loop`
      : `There is no folder of images ${path}; IDX files come as two paths, the images and their labels, and folders without data.labels`
    throw new MurmurError({ code: 'CORPUS_MISSING', message, details: { path } })
  }
  const skipped: SkippedFile[] = []
  let all: CorpusDocument[]
  try {
    all = findDocuments(folders, directory, file => skipped.push(file))
  } catch (error) {
    throw isErrorCode(error, 'CORPUS_MISSING') ? noImages({ folders, skipped }) : error
  }
  const split = all.find(({ name }) => SPLIT.test(name))
  if (split) {
    const problem = `${classOf(split)} is a split, not a class: name the folder that holds the classes, such as FOLDER/train for training or FOLDER/val for scoring`
    throw invalidData({ path: listSome(folders) }, problem)
  }
  for (const { name, path } of all) if (!name.includes('/')) skipped.push({ path, reason: 'in no class folder' })
  return { folders, files: all.filter(({ name }) => name.includes('/')), skipped }
}

/** Yields what `read` makes of each image. Other and damaged files are added to `skipped`. */
export async function* eachImage<T>(
  { files, skipped }: ImageFiles,
  read: (header: ImageHeader, bytes: Buffer) => T,
  { signal, onProgress }: TokeniseInit,
): AsyncGenerator<[CorpusDocument, T]> {
  const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
  let done = 0
  for (const file of files) {
    await nextTurn()
    signal?.throwIfAborted()
    try {
      if (file.bytes > MAX_MEGABYTES * 1e6) throw new UnusableImage(`over ${MAX_MEGABYTES} MB`)
      const bytes = readFileSync(file.path)
      yield [file, read(imageHeader(bytes), bytes)]
    } catch (error) {
      const { syscall, code } = error as NodeJS.ErrnoException
      const reason = error instanceof UnusableImage ? error.message : syscall ? `unreadable, ${code}` : 'damaged'
      skipped.push({ path: file.path, reason })
    }
    done += file.bytes
    onProgress?.({ done, total, images: true })
  }
}

export function noImages({ folders, skipped }: Omit<ImageFiles, 'files'>): MurmurError {
  const problem = `No images in ${listSome(folders)}: expected a folder with a folder of PNG or JPEG files for each class`
  const message = [problem, ...skipWarnings(skipped)].join('. ')
  return new MurmurError({ code: 'CORPUS_MISSING', message, details: { paths: folders } })
}
