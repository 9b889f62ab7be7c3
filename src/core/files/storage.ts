import { type FileHandle, mkdir, open, readFile, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { MurmurError } from '../errors.ts'

const advice: Readonly<Record<string, string>> = {
  ENOSPC: 'the disk is full: free some space',
  EDQUOT: 'the disk quota is used up: free some space',
  EROFS: 'the file system is read-only: choose another folder',
  EACCES: 'permission denied: give this user access or choose another folder',
  EPERM: 'not permitted: give this user access or choose another folder',
  ENOENT: 'no such file or folder',
  ENOTDIR: 'part of the path is a file, not a folder',
  EISDIR: 'it is a folder, not a file',
  EMFILE: 'too many files are open: raise the limit (ulimit -n)',
  EIO: 'the disk reports an error: check it, or use another one',
}

const BLOCKED = 'another program keeps it open, or it may not be replaced: close that program or choose another path'

/**
 * Converts the error of a failed file operation to a MurmurError `STORAGE_FAILED` with advice. Returns other errors
 * unchanged.
 * @param what the operation, to complete "Could not ...": "write the checkpoint"
 */
export function storageError(what: string, path: string, cause: unknown): unknown {
  const { code, syscall, message } = cause as NodeJS.ErrnoException
  if (!(cause instanceof Error) || !code || !syscall) return cause
  const remedy = isBlockedRename(cause) ? BLOCKED : (advice[code] ?? message)
  return new MurmurError({
    code: 'STORAGE_FAILED',
    message: `Could not ${what} ${path}: ${remedy} (${code})`,
    details: { path, cause: code },
    cause,
  })
}

/** Makes the handler for a file operation's `.catch`, which throws the `storageError`. */
export function failedTo(what: string, path: string): (cause: unknown) => never {
  return cause => {
    throw storageError(what, path, cause)
  }
}

/** Makes a handler for `.catch` that gives undefined for the errors with these codes, and throws any other. */
export function ignoreErrno(...codes: string[]): (error: unknown) => undefined {
  return error => {
    if (!isErrno(error, ...codes)) throw error
  }
}

/**
 * Reads a text file, or returns undefined if there is none. A file that cannot be read does not pass for a missing one.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function readIfPresent(path: string): Promise<string | undefined> {
  return await readFile(path, 'utf8').catch(ignoreErrno('ENOENT', 'ENOTDIR')).catch(failedTo('read', path))
}

export function isErrno(error: unknown, ...codes: string[]): boolean {
  return error instanceof Error && codes.includes((error as NodeJS.ErrnoException).code ?? '')
}

/**
 * Whether an error is Windows' refusal to rename an open file, or to replace one. WSL and SMB pass that on to other
 * systems.
 */
export function isBlockedRename(error: unknown): boolean {
  return isErrno(error, 'EPERM', 'EACCES', 'EBUSY') && (error as NodeJS.ErrnoException).syscall === 'rename'
}

/**
 * Creates a folder and its parents. Node's own recursive `mkdir` reports ENOENT for a read-only file system; this
 * reports the cause.
 */
export async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true })
  } catch (error) {
    if (!isErrno(error, 'ENOENT')) throw error
    await mkdir(await firstMissing(path))
    throw error
  }
}

async function firstMissing(path: string): Promise<string> {
  const parent = dirname(path)
  // A parent that cannot be examined counts as missing. The caller's `mkdir` then reports why.
  const present = await stat(parent).catch(() => undefined)
  return present || parent === path ? path : await firstMissing(parent)
}

/** Makes renames and removals in a folder durable, if the system supports it. */
export async function syncDirectory(path: string): Promise<void> {
  let handle: FileHandle | undefined
  try {
    handle = await open(path, 'r')
    await handle.sync()
  } catch (error) {
    // Windows cannot open folders, and some file systems cannot sync them.
    if (!isErrno(error, 'EISDIR', 'EPERM', 'EACCES', 'EINVAL', 'ENOTSUP')) throw error
  } finally {
    await handle?.close()
  }
}
