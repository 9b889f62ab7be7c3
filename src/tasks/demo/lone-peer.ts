import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { spawnMurmur } from '../../experiment/processes/child.ts'
import { type SwarmInit, trainingArguments } from '../../experiment/processes/swarm.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { parametersOf } from './measure.ts'

/** The lone peer's folder is hidden, which keeps its records out of the swarm's. */
const FOLDER = '.alone'

/**
 * Trains one more peer of the run alone, while the swarm trains: as many steps, on the first peer's data.
 * @returns its parameters after the last step; undefined if it did not finish
 */
export async function trainLonePeer(
  init: SwarmInit,
  { tokens }: RunSpecification,
  signal: AbortSignal,
): Promise<Float32Array | undefined> {
  const directory = join(init.directory, FOLDER)
  const share = tokens === undefined ? [] : ['--tokens', `${Math.ceil(tokens / init.peers)}`]
  const args = ['train', init.specificationPath, ...share, ...trainingArguments(init, 0, directory)]
  const child = spawnMurmur(args, () => {})
  const stop = () => void child.kill('SIGKILL')
  signal.addEventListener('abort', stop, { once: true })
  try {
    const { code } = await child.ended
    return code === 0 ? await parametersOf(runPaths(directory).checkpoints) : undefined
  } finally {
    signal.removeEventListener('abort', stop)
    await rm(directory, { recursive: true, force: true })
  }
}
