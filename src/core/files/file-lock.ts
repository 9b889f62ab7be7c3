import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { open, rm, writeFile } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { sha256Of } from '../bytes/sha256.ts'
import { MurmurError } from '../errors.ts'
import { systemClock } from '../time/clock.ts'
import { describeOwner, ownerState, parseOwner, thisProcess } from './lock-owner.ts'
import { RENEWAL_MS, renewRegularly } from './lock-renewal.ts'
import { isErrno, storageError } from './storage.ts'

// Where the system can tell whether a lock's owner runs, that decides. Otherwise the lock is a lease, which its owner renews.
// The kernel's own locks would not do: NFS and Lustre may be mounted so that these hold on one host only.

/** Milliseconds without a renewal after which a lease has expired. */
const LEASE_MS = 10_000
/** Even a lease that looks expired is watched this long, because the clocks of two hosts may differ. */
const SHORTEST_WATCH_MS = 3 * RENEWAL_MS
const POLL_MS = 100

/** A lock file that names the process which holds it. */
export interface FileLock {
  /** Resolves with false once the lock has been released or taken over. */
  isHeld(): Promise<boolean>
  /** Releases the lock. Further calls do nothing. */
  release(): Promise<void>
}

export interface LockInit {
  /**
   * Whether the holder may go on after losing the lock. Otherwise its process ends with an uncaught `STORAGE_FAILED`: an orderly stop
   * would write over the new holder's files. @default false
   */
  mayBeLost?: boolean
  signal?: AbortSignal | undefined
}

interface LockFile {
  text: string
  /** The file's modification time. */
  renewed: number
}

/**
 * Acquires a lock file for this process; undefined if a live process holds it. Replaces the lock of a process that has ended, which takes
 * up to ten seconds if that ran on another host or in another container.
 * @throws MurmurError `STORAGE_FAILED` when it cannot be written; the signal's reason
 */
export async function tryLock(file: string, { mayBeLost, signal }: LockInit = {}): Promise<FileLock | undefined> {
  const path = resolve(file)
  const text = JSON.stringify({ ...(await thisProcess()), token: randomUUID() })
  try {
    if (!(await acquire(path, text, signal))) return undefined
  } catch (error) {
    throw storageError('write the lock', path, error)
  }
  const upkeep = new DisposableStack()
  upkeep.defer(renewRegularly(path, text))
  if (!mayBeLost) upkeep.defer(endIfLost(path, text))
  return {
    isHeld: () => hasText(path, text),
    release() {
      upkeep.dispose()
      return release(path, text)
    },
  }
}

/** The id of the process that a lock file names, if there is one. */
export async function lockHolder(path: string): Promise<number | undefined> {
  return parseOwner((await read(path))?.text ?? '')?.pid
}

/** Describes a lock's holder for a message: "process 7 on node2". */
export async function describeHolder(path: string): Promise<string> {
  return await describeOwner((await read(path))?.text ?? '')
}

/** Whether a live process holds a lock. Removes nothing, and may take as long as `tryLock`. */
export async function isLocked(path: string, signal?: AbortSignal): Promise<boolean> {
  const found = await read(path)
  return found !== undefined && (await isLive(path, found, signal))
}

async function acquire(path: string, text: string, signal?: AbortSignal): Promise<boolean> {
  return (await create(path, text)) || ((await removeStale(path, text, signal)) && (await create(path, text)))
}

async function create(path: string, text: string): Promise<boolean> {
  try {
    await writeFile(path, text, { flag: 'wx' })
  } catch (error) {
    if (isErrno(error, 'EEXIST')) return false
    if (isErrno(error, 'ENOSPC', 'EDQUOT')) await release(path, '')
    throw error
  }
  return await hasText(path, text) // this process may have been paused while the file was empty
}

/**
 * Removes a lock whose owner has ended. Removal needs a second lock, named after the content. Otherwise a process that
 * has read the stale lock could remove the new lock by which another process has replaced it since.
 * @returns false when a live process holds the lock
 */
async function removeStale(path: string, text: string, signal?: AbortSignal): Promise<boolean> {
  const stale = await read(path)
  if (stale === undefined) return true
  if (await isLive(path, stale, signal)) return false
  const right = `${path}.${sha256Of(stale.text).slice(0, 16)}`
  if (!(await acquire(right, text, signal))) return false // another process removes it and acquires the lock
  try {
    if (isSame(stale, await read(path))) await rm(path, { force: true })
  } finally {
    await release(right, text)
  }
  return true
}

async function isLive(path: string, found: LockFile, signal?: AbortSignal): Promise<boolean> {
  const state = await ownerState(found.text)
  if (state === 'running' || state === 'ended') return state === 'running'
  const age = Math.max(0, Date.now() - found.renewed)
  // The wait is counted in polls: if this process is paused along with the owner, elapsed time says nothing.
  for (let left = Math.max(SHORTEST_WATCH_MS, LEASE_MS - age); left > 0; left -= POLL_MS) {
    await systemClock.sleep(POLL_MS, signal)
    const latest = await read(path)
    if (!isSame(found, latest)) return latest !== undefined
  }
  return false
}

/**
 * Watches a lock, and ends this process with an uncaught error if another process takes it over.
 * @returns a function that stops watching
 */
function endIfLost(path: string, text: string): () => void {
  let looked = Date.now()
  let isSuspect = false
  let isReading = false
  const timer = setInterval(() => {
    const wasPaused = Date.now() - looked > SHORTEST_WATCH_MS
    looked = Date.now()
    // The check is synchronous, so that nothing else is written first. That is why it runs only in these two cases.
    if ((wasPaused || isSuspect) && isTakenOver(path, text)) {
      clearInterval(timer)
      const message = `Another process took over ${dirname(path)} while this one was paused or cut off from it, so this one stops without saving: run only one of them`
      throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path } })
    }
    // While a file server pauses, each further read would hold another of libuv's four threads.
    if (isReading) return
    isReading = true
    void read(path)
      .then(
        found => {
          isSuspect = found !== undefined && found.text !== text
        },
        () => {}, // the next look may succeed
      )
      .finally(() => {
        isReading = false
      })
  }, RENEWAL_MS).unref()
  return () => clearInterval(timer)
}

function isTakenOver(path: string, text: string): boolean {
  try {
    return readFileSync(path, 'utf8') !== text
  } catch (error) {
    return isErrno(error, 'ENOENT') && existsSync(dirname(path)) // the other process has come and gone
  }
}

async function release(path: string, text: string): Promise<void> {
  // Windows refuses while a scanner has the file open, and Node retries only with `recursive`.
  if (await hasText(path, text)) await rm(path, { force: true, recursive: true, maxRetries: 10 })
}

const hasText = async (path: string, text: string): Promise<boolean> => (await read(path))?.text === text

const isSame = (a: LockFile, b: LockFile | undefined): boolean => a.text === b?.text && a.renewed === b.renewed

/**
 * Reads a lock file; undefined if there is none. The file is opened first, because NFS otherwise answers with cached
 * times.
 */
async function read(path: string): Promise<LockFile | undefined> {
  try {
    await using file = await open(path)
    return { text: await file.readFile('utf8'), renewed: (await file.stat()).mtimeMs }
  } catch (error) {
    if (isErrno(error, 'ENOENT', 'ESTALE')) return undefined
    throw error
  }
}
