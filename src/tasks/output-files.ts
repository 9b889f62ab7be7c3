import { existsSync } from 'node:fs'
import { mkdir, open, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { MurmurError, usage } from '../core/errors.ts'
import { makeRunFolder } from '../core/files/run-folder.ts'
import { isErrno, storageError } from '../core/files/storage.ts'

/** Turns a model's name, which may have any characters, into a safe file name. */
export const fileName = (name: string): string => name.replaceAll(/[^\p{L}\p{N}._-]+/gu, '-')

/**
 * Refuses to overwrite a file or folder. Call it before writing there. An empty folder is no obstacle.
 * @throws MurmurError `USAGE`
 */
export async function requireNothing(path: string): Promise<void> {
  const stats = await stat(path).catch(() => undefined) // what cannot be looked at cannot be written to either
  if (!stats || (stats.isDirectory() && (await readdir(path)).length === 0)) return
  throw new MurmurError({ code: 'USAGE', message: `${path} already exists; --force overwrites it`, details: { path } })
}

/**
 * Creates a private directory for the records of a command.
 * @throws MurmurError `USAGE` if it is there already, `STORAGE_FAILED`
 */
export async function newDirectory(path: string): Promise<string> {
  try {
    await mkdir(join(path, '..'), { recursive: true })
    await mkdir(path)
    await makeRunFolder(path)
    return path
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    throw code === 'EEXIST'
      ? taken(path)
      : new MurmurError({ code: 'STORAGE_FAILED', message: `Could not create ${path}: ${message}`, cause })
  }
}

/**
 * Refuses a path that exists. Use it for a directory that will be written as a whole later.
 * @throws MurmurError `USAGE`
 */
export function requireNew(path: string): void {
  if (existsSync(path)) throw taken(path)
}

const taken = (path: string) => usage(`${path} already exists; choose a new directory`)

/**
 * Writes an HTML page. Only its owner may read a private one, also where it overwrites a file that others could read.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writePage(path: string, html: string, { isPrivate }: { isPrivate: boolean }): Promise<void> {
  try {
    await using file = await open(path, 'w', isPrivate ? 0o600 : 0o666)
    const found = await file.stat()
    if (isPrivate && found.isFile() && found.mode & 0o077)
      await file.chmod(0o600).catch((error: unknown) => {
        // A file system without permissions, such as a memory stick's, refuses the change.
        if (!isErrno(error, 'EPERM', 'ENOTSUP')) throw error
      })
    await file.writeFile(html)
  } catch (error) {
    throw storageError('write', path, error)
  }
}
