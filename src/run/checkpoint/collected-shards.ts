import { readdir } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { copyTensors } from '../../compute/replica/named-tensors.ts'
import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import { random } from '../../core/math/random.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { isSplitShard } from '../../core/model/shard-layout.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { candidateOf, type FoundCheckpoint, latestCheckpoint, listCheckpoints, writeCheckpoint } from './checkpoint.ts'
import type { CheckpointState } from './checkpoint-file.ts'
import type { CopyStore } from './copy-store.ts'
import type { RunPaths } from './run-directory.ts'
import { shardLayouts } from './shard-layouts.ts'

/**
 * The run directory's folder for the final stages, slices or experts that the peer collected from others. Each has a
 * folder in it, with one checkpoint.
 */
const FOLDER = 'parts'

/** The like folder for their values in the best model, which complete the checkpoint in best/. */
const BEST = join('best', FOLDER)

/**
 * The like folder for the copies that it keeps during the run. No command takes these for shards of the final model.
 */
const COPIES = 'copies'

/** Stores another peer's stage, slice or expert, which is durable once the promise resolves. */
export type PartStore = (part: {
  name: string
  layout: ParameterLayout
  parameters: Float32Array
  step: number
  /** Whether these are the values of the best model. @default false */
  isBest?: boolean
}) => Promise<void>

/** Returns a function that stores other peers' final stages, slices or experts in a run directory. */
export function partStore(directory: string, specification: RunSpecification): PartStore {
  return async part => {
    const folder = join(directory, part.isBest ? BEST : FOLDER, part.name)
    await writeCheckpoint(folder, stateOf(part, specification), ONLY_ONE)
  }
}

/** Returns the store in a run directory for the copies that a peer keeps of other hosts' shards. */
export function copyStore(directory: string, specification: RunSpecification): CopyStore {
  return {
    async write(name, { version, steps: step, parameters }, layout) {
      const progress = { sites: [], parts: { known: [], own: { [name]: { version, lead: 0 } }, trunkLead: 0 } }
      const state = { ...stateOf({ name, layout, parameters, step }, specification), progress }
      await writeCheckpoint(join(directory, COPIES, name), state, ONLY_ONE)
    },
    async read(name) {
      const found = await latestCheckpoint(join(directory, COPIES, name), { runId: runId(specification) })
      if (!found) return undefined
      const { parameters, step: steps, progress } = found.state
      return { parameters, steps, version: progress?.parts?.own[name]?.version ?? 0 }
    },
  }
}

/**
 * Keeps copies of the stages, slices or experts that a peer has stopped hosting, as its next checkpoints replace those
 * that have them.
 * @param hosted the shards of its last session
 */
export async function storeFormerShards(
  paths: RunPaths,
  specification: RunSpecification,
  trainer: PeerTrainer,
  hosted: readonly string[] = [],
): Promise<void> {
  const isFormer = (name: string): boolean =>
    hosted.includes(name) && !trainer.layout.shards.some(shard => shard.name === name)
  const former = shardLayouts(trainer, specification).filter(({ shards }) => isFormer(shards[0]!.name))
  const found = former.length > 0 && (await latestCheckpoint(paths.checkpoints))
  if (!found) return
  const { tensors, parameters: values, step, progress } = found.state
  for (const layout of former) {
    const [{ name }, parameters] = [layout.shards[0]!, new Float32Array(layout.length)]
    const { version = 0, lead = 0 } = progress?.parts?.own[name] ?? {}
    copyTensors({ tensors, values }, { tensors: layout.tensors, values: parameters })
    await copyStore(paths.root, specification).write(name, { version, steps: step + lead, parameters }, layout)
  }
}

/** Leaves one checkpoint in a folder: the last written, which has fewer steps if the shard was reset. */
const ONLY_ONE = { keep: 1, replacesNewer: true }

function stateOf(
  { layout: { tensors, shards }, parameters, step }: Parameters<PartStore>[0],
  specification: RunSpecification,
): CheckpointState {
  const run = { runId: runId(specification), specification: canonicalSpecification(specification) }
  const untrained = { optimizer: {}, optimizerAge: 0, tokens: 0, batches: random(run.runId).save() }
  return { ...run, ...untrained, tensors, hosts: shards.map(shard => shard.name), parameters, step }
}

/** Returns the folders of the collected shards that belong with a checkpoint of a run directory, by name. */
export async function collectedShards(found: FoundCheckpoint): Promise<Map<string, string>> {
  const folder = join(dirname(dirname(resolve(found.path))), candidateOf(found) ? BEST : FOLDER)
  const parts = new Map<string, string>()
  // Most run directories have no such folder. Callers report the shards that they then lack.
  for (const name of await readdir(folder).catch(() => [])) {
    const path = join(folder, name)
    if (isSplitShard(name) && (await listCheckpoints(path)).length > 0) parts.set(name, path)
  }
  return parts
}
