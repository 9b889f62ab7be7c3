// In browsers, this file replaces compute/data/images/idx.ts and compute/data/images/read-image-folders.ts: see `browser` in
// package.json.

import { MurmurError } from '../../core/errors.ts'

export function readIdx(path: string): never {
  throw new MurmurError({
    code: 'CORPUS_MISSING',
    message: 'A browser trains on text alone: join a run on images with `murmur join`',
    details: { path },
  })
}

export const readImageFolders = (folders: readonly string[]): never => readIdx(folders[0]!)
