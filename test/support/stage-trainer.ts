import { initialParameters } from '../../src/compute/trainer/assemble-trainer.ts'
import { openRun } from '../../src/compute/trainer/open-run.ts'
import { type ShardTrainerInit, shardTrainer } from '../../src/compute/trainer/shard-trainer.ts'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../src/compute/trainer/trainer-config.ts'
import { createArena } from '../../src/core/vectors/arena.ts'

/** The trainer of one stage or slice, in this thread, on any clock. */
export async function stageTrainer(
  config: TrainerConfig,
  init: Pick<ShardTrainerInit, 'clock' | 'compute'>,
): Promise<Trainer> {
  const run = await openRun(config)
  const arena = createArena()
  const parameters = initialParameters(run.slice ?? run.model, run.layout, config.seed, arena)
  return await shardTrainer(run, config, { ...init, arena, parameters, threads: 1 })
}
