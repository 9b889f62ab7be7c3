// The library's functions that also accept the arguments of release 0.1. Nothing but index.ts imports them.
import { createOptimizer, type OptimizerConfig } from './compute/optim/registry.ts'
import type { StateVector } from './compute/replica/replica.ts'
import { type BuildTrainerInit, buildTrainer as build } from './compute/trainer/build-trainer.ts'
import type { Trainer } from './compute/trainer/trainer.ts'
import type { TrainerConfig } from './compute/trainer/trainer-config.ts'
import { workerTrainer as buildInWorker } from './compute/trainer/worker-trainer.ts'
import {
  type WriteCheckpointInit,
  type WrittenCheckpoint,
  writeCheckpoint as write,
} from './run/checkpoint/checkpoint.ts'
import type { CheckpointState } from './run/checkpoint/checkpoint-file.ts'

type BriefConfig = Omit<TrainerConfig, 'optimizer'> & {
  /** What is left out has the default of run.yaml. */
  optimizer: Partial<OptimizerConfig> & Pick<OptimizerConfig, 'kind' | 'learningRate'>
}

/** A bare Float32Array is deprecated: it stands for a vector over all tensors. */
type OptimizerState = Readonly<Record<string, StateVector | Float32Array>>

/** Builds a trainer that computes in this thread. */
export async function buildTrainer(config: TrainerConfig | BriefConfig, init?: BuildTrainerInit): Promise<Trainer> {
  return withFormerMembers(await build(completed(config), init))
}

/** Builds a trainer that computes in a thread of its own. */
export async function workerTrainer(config: TrainerConfig | BriefConfig, init?: BuildTrainerInit): Promise<Trainer> {
  return withFormerMembers(await buildInWorker(completed(config), init))
}

/** Writes a checkpoint into a folder atomically, then removes older ones. @throws MurmurError `STORAGE_FAILED`, `FORMAT_TOO_NEW` */
export async function writeCheckpoint(
  directory: string,
  state: CheckpointState | (Omit<CheckpointState, 'optimizer'> & { optimizer: OptimizerState }),
  init: WriteCheckpointInit,
): Promise<WrittenCheckpoint> {
  return await write(directory, { ...state, optimizer: stateVectors(state.optimizer, state.tensors) }, init)
}

function completed(config: BriefConfig): TrainerConfig {
  const defaults = createOptimizer.settings.parse({ kind: config.optimizer.kind })
  const given = Object.entries(config.optimizer).filter(([, value]) => value !== undefined)
  return { ...config, optimizer: { ...defaults, ...Object.fromEntries(given) } }
}

function withFormerMembers(trainer: Trainer): Trainer {
  const { tensors } = trainer.layout
  const parts = [...new Set(tensors.map(({ part }) => part))]
  // Not enumerable, so that it reaches no file and no other peer.
  for (const tensor of tensors) Object.defineProperty(tensor, 'group', { value: parts.indexOf(tensor.part) })
  const restore = trainer.restore.bind(trainer)
  trainer.restore = state => restore({ ...state, optimizer: stateVectors(state.optimizer, tensors) })
  return trainer
}

function stateVectors(state: OptimizerState, tensors: StateVector['tensors']): Record<string, StateVector> {
  return Object.fromEntries(
    Object.entries(state).map(([name, values]) => [
      name,
      values instanceof Float32Array ? { tensors, values } : values,
    ]),
  )
}
