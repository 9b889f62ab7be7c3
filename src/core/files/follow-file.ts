import { stat } from 'node:fs/promises'
import type { Clock } from '../time/clock.ts'

/** Milliseconds between two polls. File systems differ in whether and when they announce a change. */
const LOOK_MS = 1000

/** Calls back whenever a file was written or removed, until the signal fires. Never rejects. */
export async function followFile(
  clock: Clock,
  path: string,
  onChange: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  let last = await stampOf(path)
  for (;;) {
    // The sleep rejects only when the signal fires, which the next line handles.
    await clock.sleep(LOOK_MS, signal).catch(() => {})
    if (signal.aborted) return
    const stamp = await stampOf(path)
    if (stamp !== last) await onChange().catch(() => {}) // half written, or no longer there: the next change counts
    last = stamp
  }
}

async function stampOf(path: string): Promise<string | undefined> {
  // A file that is missing or unreadable has no stamp, and counts as changed when it comes back.
  const found = await stat(path).catch(() => undefined)
  return found && `${found.mtimeMs} ${found.size} ${found.ino}`
}
