import { resolve } from 'node:path'
import { copyTensors } from '../../../compute/replica/named-tensors.ts'
import type { PeerTrainer, TrainerState } from '../../../compute/trainer/trainer.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { alignStored } from '../../../core/model/aligned-layout.ts'
import { isExpert, splitIndexOf, withoutExperts } from '../../../core/model/shard-layout.ts'
import { sharedFloats } from '../../../core/vectors/parameters.ts'
import { latestCheckpoint, latestPaged, stateFolderOf } from '../../../run/checkpoint/checkpoint.ts'
import type { CheckpointState } from '../../../run/checkpoint/checkpoint-file.ts'
import { adoptModel, inMemory, type ModelState } from '../../../run/checkpoint/model-state.ts'
import type { RunDirectory } from '../../../run/checkpoint/run-directory.ts'
import { beginsWithText, type FirstWeights } from '../../../run/opening/first-weights.ts'
import type { SwarmMemberInit } from '../../member/swarm-member.ts'

// Gives a peer's trainer its first state: the checkpoint of its last session, or given weights.

/** Continues from the newest checkpoint of the run, if there is one. */
export async function resume(
  trainer: PeerTrainer,
  directory: RunDirectory,
  run: string,
  telemetry: Telemetry,
): Promise<SwarmMemberInit['resumed']> {
  const expected = { runId: run, ...(!mayDiffer(trainer) && { tensors: trainer.layout.tensors }) }
  const found = await (trainer.paged ? latestPaged : latestCheckpoint)(directory.paths.checkpoints, expected)
  if (!found) return undefined
  for (const { message } of found.problems) {
    warn(telemetry, 'checkpoint-damaged', message)
  }
  // The loop's latest state belongs to the damaged checkpoint, so the one beside this checkpoint is loaded.
  if (found.problems.length > 0) await trainer.siteState?.load(resolve(stateFolderOf(found.path)))
  await restoreCheckpoint(trainer, found.state)
  const { step, tokens, othersTokens, hosts, progress } = found.state
  const detail = `resuming from step ${step} (${found.path})`
  telemetry.record({ type: 'state', state: 'starting', detail, resumed: { step, tokens } })
  return { step, tokens, othersTokens, hosts, ...(progress && { progress }) }
}

/** Whether the trainer's tensors may differ from its checkpoint's: a peer may host other experts, or another stage. */
const mayDiffer = ({ layout }: PeerTrainer): boolean =>
  layout.shards.some(({ name }) => isExpert(name) || splitIndexOf(name) !== undefined)

/** Gives the trainer all that fits it of a checkpoint, as that was read from its file. */
export async function restoreCheckpoint(
  trainer: PeerTrainer,
  stored: ModelState & Pick<CheckpointState, 'tensors' | 'hosts'>,
): Promise<void> {
  // The snapshot of a running swarm has no optimizer state.
  const isWhole = !mayDiffer(trainer) && Object.keys(stored.optimizer).length > 0
  if (trainer.paged) await adoptModel(trainer, alignStored(trainer.layout, stored.parameters), stored.step)
  else {
    const state = { ...stored, parameters: await inMemory(stored.parameters) }
    await trainer.restore(isWhole ? state : await fittedState(state, trainer))
  }
}

/**
 * Returns the trainer's state with all that it has in common with a checkpoint. Other tensors retain their initial
 * values.
 */
export async function fittedState(
  state: TrainerState & Pick<CheckpointState, 'tensors' | 'hosts'>,
  trainer: PeerTrainer,
): Promise<TrainerState> {
  const { tensors } = trainer.layout
  const initial = await trainer.save()
  const { parameters, optimizer } = initial
  const known = new Set(state.tensors.map(({ name }) => name))
  // All slices have tensors of the same names, so only the hosted shards tell them apart.
  const isOtherShard = splitIndexIn(state.hosts) !== splitIndexIn(trainer.layout.shards.map(({ name }) => name))
  if (isOtherShard || !tensors.some(({ name }) => known.has(name))) return { ...initial, step: state.step }
  copyTensors({ tensors: state.tensors, values: state.parameters }, { tensors, values: parameters })
  for (const [name, vector] of Object.entries(optimizer)) {
    const before = state.optimizer[name]
    if (before) copyTensors(before, vector)
  }
  // A new round reads its data from the beginning.
  return { ...state, parameters, optimizer, ...(state.step === 0 && { batches: initial.batches }) }
}

/** Returns the index of the stage or slice that a peer with these shards hosts. */
const splitIndexIn = (shards: readonly string[] = []): number | undefined => splitIndexOf(shards[0] ?? '')

/** Gives the trainer the parameters of `--weights`, or only warns if it has resumed from a checkpoint. */
export async function loadWeights(
  weights: FirstWeights,
  trainer: PeerTrainer,
  resumed: boolean,
  telemetry: Telemetry,
): Promise<void> {
  if (resumed) {
    const message = `Ignoring --weights ${weights.path}, because the run resumes from its checkpoint`
    warn(telemetry, 'weights-ignored', message)
    return
  }
  for (const message of weights.warnings ?? []) warn(telemetry, 'weights-differ', message)
  const parameters = sharedFloats(trainer.layout.length)
  await weights.read(withoutExperts(trainer.layout), parameters)
  await trainer.adopt(parameters, 0)
  telemetry.record({ type: 'state', state: 'starting', detail: beginsWithText(weights.path) })
}
