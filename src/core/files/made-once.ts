import { stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { MurmurError } from '../errors.ts'
import type { Clock } from '../time/clock.ts'
import { isLocked, lockHolder, tryLock } from './file-lock.ts'
import { makeDirectory, storageError } from './storage.ts'

/** Milliseconds between two polls of the lock of the process that makes a file. */
const POLL_MS = 200

/** Milliseconds without a renewal of that lock until its process counts as stuck. */
const STUCK_MS = 120_000

export interface MadeOnce<T> {
  /** The file's path, in a folder of the cache. Its lock lies beside it. */
  path: string
  /**
   * Opens the file; undefined if it is missing or damaged. The check may take long, because waiting processes do not
   * repeat it while the file is being made.
   */
  find(): Promise<T | undefined>
  /** Creates the file. Two processes may run this at once, if one on another host was paused and lost the lock. */
  make(): Promise<T>
  /** Called repeatedly while another process makes the file. */
  onWaiting?(process: number | undefined): void
}

/**
 * Finds a file of the cache, or makes it. Of several processes that need the same one, one makes it and the others wait.
 * @throws MurmurError `STORAGE_FAILED`, `TIMED_OUT` when the process that makes it is stuck; whatever `find` and `make` throw; the signal's
 *   reason
 */
export async function madeOnce<T>(clock: Clock, file: MadeOnce<T>, signal?: AbortSignal): Promise<T> {
  for (;;) {
    signal?.throwIfAborted()
    const found = (await file.find()) ?? (await makeAlone(file, signal))
    if (found !== undefined) return found
    await untilFree(clock, file, signal)
  }
}

/** Makes the file under its lock. Resolves with undefined while another process makes it. */
async function makeAlone<T>({ path, find, make }: MadeOnce<T>, signal?: AbortSignal): Promise<T | undefined> {
  const directory = dirname(path)
  await makeDirectory(directory).catch((error: unknown) => {
    throw storageError('create the cache folder (set XDG_CACHE_HOME to choose another)', directory, error)
  })
  const lock = await tryLock(lockOf(path), { mayBeLost: true, signal })
  if (!lock) return undefined
  try {
    return (await find()) ?? (await make())
  } catch (error) {
    if (signal?.aborted) throw error
    // If two processes make the file, the first to finish takes their shared unfinished file away from the other.
    const found = await find()
    if (found === undefined && (await lock.isHeld())) throw error
    return found
  } finally {
    await lock.release()
  }
}

async function untilFree<T>(clock: Clock, { path, onWaiting }: MadeOnce<T>, signal?: AbortSignal): Promise<void> {
  const lock = lockOf(path)
  let shown: number | undefined
  /**
   * How long the lock has gone unrenewed. This counts polls and not time, so that the other process gets its chance
   * after both were frozen.
   */
  let silentMs = 0
  do {
    const process = await lockHolder(lock)
    onWaiting?.(process)
    const latest = (await stat(lock).catch(() => undefined))?.mtimeMs // it may be released meanwhile
    silentMs = latest === shown ? silentMs + POLL_MS : 0
    if (silentMs >= STUCK_MS) throw stuck(path, process)
    shown = latest
    await clock.sleep(POLL_MS, signal)
  } while (await isLocked(lock, signal))
}

const lockOf = (path: string): string => `${path}.lock`

function stuck(path: string, process: number | undefined): MurmurError {
  return new MurmurError({
    code: 'TIMED_OUT',
    message: `Process ${process ?? 'unknown'} is making ${path} but has shown no sign of life for ${STUCK_MS / 1000} seconds: stop it and start again`,
    details: { process, path },
  })
}
