import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { replaceFile } from '../../core/files/replace-file.ts'
import { isErrno } from '../../core/files/storage.ts'
import { checkTag } from '../../core/stored-formats.ts'

// The file in which a peer stores its key. Only the user that runs the peer can read it.

/** Reads a key file; undefined if there is none. */
export async function readKeyFile(path: string): Promise<Uint8Array | undefined> {
  try {
    return checkTag('key', path, await readFile(path))
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return undefined
    throw error
  }
}

/** Creates a key file, and rejects if one exists. */
export async function addKeyFile(path: string, key: Uint8Array): Promise<void> {
  await mkdir(dirname(path), { recursive: true })
  await writeFile(path, key, { mode: 0o600, flag: 'wx' })
}

export async function replaceKeyFile(path: string, key: Uint8Array): Promise<void> {
  await replaceFile(path, temporary => writeFile(temporary, key, { mode: 0o600 }))
}
