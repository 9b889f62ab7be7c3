import { basename, dirname, join, relative } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { isLocked } from '../../core/file-lock.ts'
import { lineageOf } from './descent.ts'
import { isDirectory } from './open-checkpoint.ts'
import { runPaths } from './run-directory.ts'
import { directoriesBeside } from './run-series.ts'
import { offeredRound, readRound, type StoredRound } from './stored-rounds.ts'

// Changed settings continue the run of `runs/a` in `runs/a-2`, and a next round takes it back to `runs/a`. Users go on
// typing the directory that they know, so commands look beside it for a run that descends from its own.

/**
 * Follows a run to the last one that continues it in another directory.
 * @param roundOf chooses the round that stands for a directory
 */
async function successorOf(
  path: string,
  roundOf: (directory: string) => Promise<StoredRound | undefined>,
): Promise<string | undefined> {
  const others = new Map<string, StoredRound>()
  for (const directory of await directoriesBeside(path)) {
    // What cannot be read as a run continues none.
    const round = await roundOf(directory).catch(() => undefined)
    if (round) others.set(directory, round)
  }
  let successor: string | undefined
  for (let last = others.size > 0 ? await roundOf(path) : undefined; last; ) {
    const { run } = last
    const next = others.entries().find(([, { specification }]) => lineageOf(specification).includes(run))
    if (!next) break
    others.delete(next[0])
    ;[successor, last] = next
  }
  return successor
}

/**
 * Refuses a run directory whose model has been trained further in another. Any other path passes, also a folder of
 * that directory.
 * @throws MurmurError `USAGE`
 */
export async function requireLatest(path: string): Promise<void> {
  const successor = await successorOf(path, offeredRound)
  if (!successor) return
  const { delivered } = (await offeredRound(path)) ?? {}
  const earlier = delivered ? `, or ${join(path, relative(path, dirname(delivered)))} for the earlier model` : ''
  const message = `${path} has been continued in ${successor}: pass that directory${earlier}`
  throw new MurmurError({ code: 'USAGE', message, details: { path, successor } })
}

/** Returns the directory in which a run goes on. One whose own peer is running stands for itself. */
export async function latestDirectory(path: string): Promise<string> {
  const successor = await successorOf(path, readRound)
  return successor && !(await isLocked(runPaths(path).lock)) ? successor : path
}

/**
 * Returns the run directory that a user means, for commands that need more of it than its model. They too take the
 * folder that `requireLatest` names for a run that has been continued.
 * @throws MurmurError `USAGE`
 */
export async function chosenRun(path: string): Promise<string> {
  await requireLatest(path)
  const isFolder = ['checkpoints', 'best'].includes(basename(path)) && !(await isDirectory(runPaths(path).checkpoints))
  return isFolder ? dirname(path) : path
}
