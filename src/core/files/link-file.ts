import { constants, copyFile, link, lstat, realpath, stat, symlink } from 'node:fs/promises'
import { requireRoom } from './partial-file.ts'
import { knownHash, rememberHash } from './remembered-hash.ts'
import { replaceFile } from './replace-file.ts'

const { COPYFILE_EXCL, COPYFILE_FICLONE, COPYFILE_FICLONE_FORCE } = constants

/** Copies a file without writing its content again. It fails on file systems that have no clones. */
export const cloneFile = (source: string, target: string): Promise<void> =>
  copyFile(source, target, COPYFILE_EXCL | COPYFILE_FICLONE_FORCE)

/**
 * Gives a file's content a new name, in the safest way that needs no copy. A write into the source still destroys all
 * but a clone, so use it only for files that can be fetched again.
 */
export async function linkFile(source: string, target: string): Promise<void> {
  const real = await realpath(source)
  const hash = await knownHash(real)
  // Each failure only means that the file system lacks this way. The last one reports any other cause.
  await cloneFile(real, target)
    .catch(() => link(real, target))
    .catch(() => symlink(real, target))
    .catch(() => copyFile(real, target, COPYFILE_EXCL))
  // A hard link changes the source's ctime, after which it would be hashed again.
  if (hash) await rememberHash(real, hash)
}

/** Whether a file shares its content with another name. What cannot be looked at does not. */
export async function isLink(path: string): Promise<boolean> {
  const stats = await lstat(path).catch(() => undefined)
  return stats !== undefined && (stats.isSymbolicLink() || stats.nlink > 1)
}

/** Replaces a link by a copy. */
export async function detachLink(path: string): Promise<void> {
  await requireRoom(path, (await stat(path)).size)
  await replaceFile(path, copy => copyFile(path, copy, COPYFILE_FICLONE))
}
