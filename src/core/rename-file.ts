import { rename, stat } from 'node:fs/promises'
import { type Clock, systemClock } from './clock.ts'
import { isBlockedRename } from './storage.ts'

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
