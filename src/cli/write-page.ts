import { open } from 'node:fs/promises'
import { isErrno, storageError } from '../core/storage.ts'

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
