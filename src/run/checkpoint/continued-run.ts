import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { isLocked } from '../../core/files/file-lock.ts'
import { ROUNDS, runPaths } from './run-directory.ts'
import type { StoredRound } from './stored-rounds.ts'

// Changed settings continue the run of `runs/a` in `runs/a-2`, and a next round takes it back to `runs/a`. Users go on
// typing the directory that they know, so commands look beside it for a run that descends from its own.

/** Reading a run's settings loads every model and algorithm, so that waits until there is a directory to compare. */
const storedRounds = (): Promise<typeof import('./stored-rounds.ts')> => import('./stored-rounds.ts')
const offeredRound = async (path: string): Promise<StoredRound | undefined> => (await storedRounds()).offeredRound(path)
const readRound = async (path: string): Promise<StoredRound | undefined> => (await storedRounds()).readRound(path)

/** The end that `placeRun` gives to the name of a continuing run's directory. */
const NUMBER = /-([2-9]|[1-9]\d+)$/

const seriesOf = (name: string): string => name.replace(NUMBER, '')

export const isStoredRound = (path: string): boolean => basename(dirname(resolve(path))) === ROUNDS

/** Returns the directories beside a run directory whose names could be of the same series. */
async function directoriesBeside(path: string): Promise<string[]> {
  if (!existsSync(runPaths(path).checkpoints)) return []
  const site = isStoredRound(path) ? join(path, '../..') : path
  const [folder, own] = [dirname(resolve(site)), basename(resolve(site))]
  const names = await readdir(folder).catch(() => []) // a folder may allow entering, but not listing
  return names
    .filter(name => name !== own && [own, seriesOf(own)].includes(seriesOf(name)))
    .map(name => join(site, '..', name))
}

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
  if (others.size === 0) return undefined
  const { lineageOf } = await import('./ancestors.ts')
  let successor: string | undefined
  for (let last = await roundOf(path); last; ) {
    const { run, round } = last
    // Whoever names a stored round means its result, and no later round.
    const continues = (other: StoredRound): boolean =>
      lineageOf(other.specification).includes(run) && (!isStoredRound(path) || other.round === round)
    const next = others.entries().find(([, other]) => continues(other))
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
  const isFolder = ['checkpoints', 'best'].includes(basename(path)) && !existsSync(runPaths(path).checkpoints)
  return isFolder ? dirname(path) : path
}
