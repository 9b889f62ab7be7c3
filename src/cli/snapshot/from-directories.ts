import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expertsOf } from '../../compute/models/registry.ts'
import { withExperts } from '../../run/checkpoint/checkpoint-experts.ts'
import { withAllShards } from '../../run/checkpoint/checkpoint-shards.ts'
import { openFromRun } from '../../run/checkpoint/complete-model.ts'
import { chosenRun } from '../../run/checkpoint/continued-run.ts'
import { meanState } from '../../run/checkpoint/mean-state.ts'
import { isDirectory, openCheckpoint } from '../../run/checkpoint/open-checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import type { SwarmSnapshot } from '../../run/checkpoint/write-snapshot.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { fetchShards } from '../fetch-shards.ts'
import type { TaskContext } from '../task-context.ts'

/**
 * Takes a snapshot from the newest checkpoints of peers on this machine, which may go on training. Whole models are
 * averaged, and the shards of a split model are put together.
 * @param places run directories of one run, or folders with run directories
 */
export async function snapshotOfDirectories(
  { output, signal }: TaskContext,
  places: readonly string[],
): Promise<SwarmSnapshot> {
  const paths = (await Promise.all(places.map(async place => runsIn(await chosenRun(place))))).flat()
  const [first = '', ...others] = paths
  const opened = await openCheckpoint(runPaths(first).checkpoints, ({ message }) => output.warn(message))
  const { router } = runPaths(first)
  const find = (file: 'tokenizer' | 'router') => readFile(file === 'router' ? router : runPaths(first).tokenizer)
  if (divisionOf(opened.specification)) {
    const { specification, state } = await withAllShards({ fetchShards }, opened, others, signal)
    return { specification, state: { ...state, optimizer: {}, optimizerAge: 0 }, peers: paths, find }
  }
  const { specification } = opened
  if (expertsOf(specification.model) !== undefined) {
    const { state, absent } = await withExperts({ fetchShards }, opened, undefined, others, signal)
    if (absent.length > 0)
      output.warn(`The snapshot lacks ${absent.join(', ')}: add the run directories of their hosts`)
    return { specification, state: { ...state, optimizer: {}, optimizerAge: 0 }, peers: paths, find }
  }
  const rest = await Promise.all(others.map(path => openFromRun(path, opened.state.runId)))
  return { specification, state: meanState([opened, ...rest].map(({ state }) => state)), peers: paths, find }
}

/** Returns the run directories in a folder such as that of a demo. Any other place stands for itself. */
async function runsIn(place: string): Promise<string[]> {
  if (await isDirectory(runPaths(place).checkpoints)) return [place]
  const names = await readdir(place).catch(() => []) // opening its checkpoint later reports what is wrong
  const folders = names.map(name => join(place, name))
  const areRuns = await Promise.all(folders.map(folder => isDirectory(runPaths(folder).checkpoints)))
  const runs = folders.filter((_, i) => areRuns[i])
  return runs.length > 0 ? runs.toSorted() : [place]
}
