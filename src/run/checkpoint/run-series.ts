import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { ROUNDS, runPaths } from './run-directory.ts'

/** The end that `placeRun` gives to the name of a continuing run's directory. */
const NUMBER = /-([2-9]|[1-9]\d+)$/

const seriesOf = (name: string): string => name.replace(NUMBER, '')

/** Returns the directories beside a run directory whose names could be of the same series. */
export async function directoriesBeside(path: string): Promise<string[]> {
  const [folder, own] = [dirname(resolve(path)), basename(resolve(path))]
  // Whoever names a stored round means that very one.
  if (basename(folder) === ROUNDS || !existsSync(runPaths(path).checkpoints)) return []
  const names = await readdir(folder).catch(() => []) // a folder may allow entering, but not listing
  return names
    .filter(name => name !== own && [own, seriesOf(own)].includes(seriesOf(name)))
    .map(name => join(path, '..', name))
}
