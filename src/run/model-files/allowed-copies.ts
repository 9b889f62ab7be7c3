import { appendFile, readFile } from 'node:fs/promises'
import { failedTo, isErrno, storageError } from '../../core/files/storage.ts'
import { checkTag } from '../../core/stored-formats.ts'
import type { RunPaths } from '../checkpoint/run-directory.ts'

// A machine stores one copy of a model for all its runs. A peer passes it on only in the runs that it has it from, or
// in which its user named it. Otherwise, a specification with the hash of a private model would make those who have
// that model send it.

/** Notes that the peers of a run may get a model from this one. */
export async function allowCopies({ models: path }: RunPaths, sha256: string): Promise<void> {
  if (await allowsCopies({ models: path }, sha256)) return
  await appendFile(path, `${sha256}\n`).catch(failedTo('write', path))
}

export async function allowsCopies({ models: path }: Pick<RunPaths, 'models'>, sha256: string): Promise<boolean> {
  try {
    return checkTag('models', path, await readFile(path, 'utf8'))
      .split('\n')
      .includes(sha256)
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return false
    throw storageError('read', path, error)
  }
}
