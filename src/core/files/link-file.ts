import { constants, copyFile, link, readdir, readlink, realpath, symlink } from 'node:fs/promises'
import { basename, dirname, join, sep } from 'node:path'
import { knownHash, rememberHash } from './remembered-hash.ts'
import { replaceFile } from './replace-file.ts'

const { COPYFILE_EXCL, COPYFILE_FICLONE_FORCE } = constants

/**
 * Gives a file's content a new name without writing it again, in the safest way that the file system allows. A clone
 * survives whatever happens to the source, a hard link all but a write in place, and a symbolic link nothing. Where
 * there are no links at all, the file is copied.
 * @returns whether the link is symbolic
 */
export async function linkFile(source: string, target: string): Promise<boolean> {
  const real = await realpath(source)
  const hash = await knownHash(real)
  // Each failure only means that the file system lacks this way. The last one reports any other cause.
  const isSymbolic = await copyFile(real, target, COPYFILE_EXCL | COPYFILE_FICLONE_FORCE)
    .catch(() => link(real, target))
    .catch(() => symlink(real, target).then(() => true))
    .catch(() => copyFile(real, target, COPYFILE_EXCL))
  // A hard link changes the source's ctime, after which it would be hashed again.
  if (hash) await rememberHash(real, hash)
  return isSymbolic === true
}

/** Turns the symbolic links below `folder` into copies, if replacing or removing `path` would take their content away. */
export async function detachLinks(folder: string, path: string): Promise<void> {
  // A folder that cannot be listed, such as a cache that was never used, has no links that anyone could follow.
  const entries = await readdir(folder, { recursive: true, withFileTypes: true }).catch(() => [])
  for (const entry of entries.filter(each => each.isSymbolicLink())) {
    const name = join(entry.parentPath, entry.name)
    const [source, lost] = [await readlink(name), join(await realpath(dirname(path)), basename(path))]
    if (source === lost || source.startsWith(lost + sep)) await replaceFile(name, copy => copyFile(source, copy))
  }
}
