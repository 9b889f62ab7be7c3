import { randomBytes } from 'node:crypto'
import { readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type Clock, systemClock } from '../time/clock.ts'
import { failedTo, isBlockedRename } from './storage.ts'

/** The longest wait for a blocked rename. A virus scanner may need that long for a large file. */
const PATIENCE_MS = 60_000
const RETRY_MS = 100

/** Renames a file or folder, and waits while another program has it or the target open. */
export async function renameFile(from: string, to: string, clock: Clock = systemClock): Promise<void> {
  for (let waited = 0; ; waited += RETRY_MS) {
    try {
      return await rename(from, to)
    } catch (error) {
      // Windows gives the same error for a folder in the way. A target that cannot be examined is taken for no folder.
      const target = await stat(to).catch(() => undefined)
      if (!isBlockedRename(error) || target?.isDirectory() || waited >= PATIENCE_MS) throw error
    }
    await clock.sleep(RETRY_MS)
  }
}

/** Milliseconds without a write after which a temporary file counts as left by a killed process. */
const ABANDONED_MS = 600_000

/** Replaces a file atomically: writes to a temporary file and renames it. Of several writers, the last to finish wins. */
export async function replaceFile(path: string, write: (temporary: string) => Promise<void>): Promise<void> {
  const temporary = await temporaryPath(path)
  try {
    await write(temporary)
    await renameFile(temporary, path)
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => {}) // the first error is reported
    throw error
  }
}

/**
 * Replaces a file atomically with content that is in memory.
 * @param init `what` names the operation for an error, as in `storageError`
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function saveFile(
  path: string,
  content: string | Uint8Array,
  { what = 'write', mode }: { what?: string; mode?: number } = {},
): Promise<void> {
  await replaceFile(path, temporary => writeFile(temporary, content, { flush: true, mode })).catch(failedTo(what, path))
}

/** A new name beside a path. Removes what killed processes have left under such names. */
export async function temporaryPath(path: string): Promise<string> {
  await removeAbandoned(path).catch(() => {}) // they only take up room
  return `${path}.${randomBytes(6).toString('hex')}.tmp`
}

async function removeAbandoned(path: string): Promise<void> {
  for (const name of await readdir(dirname(path))) {
    if (/^(.*)\.[0-9a-f]{12}\.tmp$/.exec(name)?.[1] !== basename(path)) continue
    const temporary = join(dirname(path), name)
    if (Date.now() - (await stat(temporary)).mtimeMs > ABANDONED_MS) await rm(temporary)
  }
}
