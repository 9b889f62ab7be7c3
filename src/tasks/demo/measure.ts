import { workerTrainer } from '../../compute/trainer/worker-trainer.ts'
import { consensusDistance, meanVector } from '../../core/vectors/vector.ts'
import { measuringConfig } from '../../peer/starting/setup/measuring-config.ts'
import { readCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { runTokenizer } from '../../run/model/run-tokenizer.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** Validation loss of the peers' parameters at one moment, each peer's own and averaged. */
export interface SwarmMeasurement {
  /** Validation loss of the mean of all peers' parameters, nats per token. */
  averaged: number
  /** The validation loss of each peer's own parameters. */
  perPeer: number[]
  /** Root mean square distance of the peers' parameters to their mean, as the dashboard shows it. */
  consensusDistance: number
}

export async function parametersOf(checkpoint: string): Promise<Float32Array> {
  return (await readCheckpoint(checkpoint)).state.parameters
}

export interface MeasuredRun {
  specification: RunSpecification
  /** The absolute path of the model's file, if the model is a module. */
  model?: string | undefined
  /** The directory of one of the run's peers, which holds the run's tokenizer. */
  directory: string
}

/** Evaluates sets of parameter vectors on the run's validation set, which is the same for every peer. */
export async function measureSwarm(
  { specification, model, directory }: MeasuredRun,
  moments: readonly (readonly Float32Array[])[],
  signal?: AbortSignal,
): Promise<SwarmMeasurement[]> {
  const tokenizer = await runTokenizer(runPaths(directory), specification)
  const role = { specification, partition: 0, tokenizer }
  const trainer = await workerTrainer(await measuringConfig(role, { model, compute: { threads: 1 } }), { signal })
  const evaluate = async (parameters: Float32Array): Promise<number> => {
    await trainer.adopt(parameters, 0)
    return (await trainer.evaluate(signal)).loss
  }
  try {
    const measurements: SwarmMeasurement[] = []
    for (const vectors of moments) {
      const perPeer: number[] = []
      for (const vector of vectors) perPeer.push(await evaluate(vector))
      const averaged = await evaluate(meanVector(vectors))
      const distance = Math.sqrt(consensusDistance(vectors) / vectors[0]!.length)
      measurements.push({ averaged, perPeer, consensusDistance: distance })
    }
    return measurements
  } finally {
    await trainer.close()
  }
}
