import { median } from '../../core/math/median.ts'
import { random } from '../../core/math/random.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { systemClock } from '../../core/time/clock.ts'
import { createArena } from '../../core/vectors/arena.ts'
import { addScaled, sumOfSquares } from '../../core/vectors/vector.ts'
import type { BuiltInBackend, TracedBackend } from '../engine/engine.ts'
import { gpt } from '../models/gpt.ts'
import type { Model } from '../models/model.ts'
import { cutStages } from '../models/stages.ts'
import { createOptimizer } from '../optim/registry.ts'
import { openStage } from '../pipeline/open-stage.ts'
import { tensorValues } from '../replica/named-tensors.ts'
import { openReplica } from '../replica/open-replica.ts'
import type { Replica } from '../replica/replica.ts'
import { initialParameters } from './assemble-trainer.ts'

/**
 * The GPTs on which backends are tried. A GPU shows its speed only on the large one, for which a software adapter would
 * need minutes.
 */
const MODELS = {
  small: { layers: 1, width: 64, heads: 2, context: 32, vocabulary: 256 },
  large: { layers: 6, width: 384, heads: 6, context: 256, vocabulary: 512 },
}
export type TrialSize = keyof typeof MODELS

const BATCH_SIZE = 4
const TIMED_STEPS = 3

/** What a backend computed in the first step, and how fast the next ones were. */
export interface Trial {
  loss: number
  gradientNorm: number
  /** The change of each parameter tensor. */
  updates: ReadonlyMap<string, Float32Array>
  tokensPerSecond: number
}

export interface Deviation {
  /** What deviates: the loss, the gradient norm or a tensor's name. */
  of: string
  /** The relative error, in the Euclidean norm; null if it is not finite. */
  error: number | null
}

export interface Comparison {
  parameters: number
  worst: Deviation
  tokensPerSecond: number
  cpuTokensPerSecond: number
}

/**
 * Trains the same GPT on the same batch with a backend and with `cpu`.
 * @param inStages as a pipeline of two stages, which needs a traced backend
 * @public called in a child process by `murmur doctor --verify`
 */
export async function compareWithCpu(
  backend: BuiltInBackend,
  size: TrialSize,
  threads: number,
  inStages = false,
): Promise<Comparison> {
  const trial = await runTrial(backend, size, threads, inStages)
  const cpu = await runTrial('cpu', size, threads, inStages)
  return {
    parameters: cpu.updates.values().reduce((sum, { length }) => sum + length, 0),
    worst: worstDeviation(trial, cpu),
    tokensPerSecond: trial.tokensPerSecond,
    cpuTokensPerSecond: cpu.tokensPerSecond,
  }
}

/**
 * Returns where a trial deviates most from the reference. Updates are compared tensor by tensor, because a wrong bias
 * would vanish in the norm of the whole update.
 */
export function worstDeviation(trial: Trial, reference: Trial): Deviation {
  const deviations = [
    { of: 'the loss', error: Math.abs(trial.loss / reference.loss - 1) },
    { of: 'the gradient norm', error: Math.abs(trial.gradientNorm / reference.gradientNorm - 1) },
    ...Array.from(reference.updates, ([name, expected]) => {
      const difference = trial.updates.get(name)!.map((value, i) => value - expected[i]!)
      return { of: name, error: Math.sqrt(sumOfSquares(difference) / sumOfSquares(expected)) }
    }),
  ]
  const broken = deviations.find(({ error }) => !Number.isFinite(error))
  return broken ? { of: broken.of, error: null } : deviations.reduce((a, b) => (b.error > a.error ? b : a))
}

async function openReplicas(
  model: Model,
  backend: BuiltInBackend,
  threads: number,
  inStages: boolean,
): Promise<Replica[]> {
  const arena = createArena()
  const initOf = (part: Pick<Model, 'parameters'>) => {
    const layout = layoutParameters(part.parameters)
    const parameters = initialParameters(model, layout, 1, arena)
    // Muon, or Adam with its usual epsilon, would magnify the rounding errors of small gradients.
    const optimizer = createOptimizer.settings.parse({ kind: 'adamw', epsilon: 1e-3, weightDecay: 0 })
    return { layout, parameters, arena, threads, batchSize: BATCH_SIZE, optimizer, gradientClip: 1 }
  }
  if (!inStages) return [await openReplica(backend, { ...initOf(model), model, microBatches: 1, precision: 'float32' })]
  const pipeline = { backend: backend as TracedBackend, count: 2, clock: systemClock }
  const stages = []
  for (const [index, stage] of cutStages(model, 2).entries())
    stages.push(await openStage({ ...stage, layouts: [] }, { ...initOf(stage), ...pipeline, index }))
  for (const [index, { host }] of stages.entries()) host.connect(stages[1 - index]!.host)
  return stages.map(({ replica }) => replica)
}

async function tensorsOf(replicas: readonly Replica[]): Promise<Map<string, Float32Array>> {
  const tensors: [string, Float32Array][] = []
  for (const replica of replicas) {
    const values = new Float32Array(replica.layout.length)
    await replica.read(0, values)
    tensors.push(...tensorValues({ tensors: replica.layout.tensors, values }))
  }
  return new Map(tensors)
}

async function runTrial(backend: BuiltInBackend, size: TrialSize, threads: number, inStages: boolean): Promise<Trial> {
  const model = gpt(MODELS[size])
  const stream = random('trial')
  const tokens = () =>
    Int32Array.from({ length: model.tokens(BATCH_SIZE) }, () => stream.integer(MODELS[size].vocabulary))
  const batch = { inputs: tokens(), targets: tokens() }
  const replicas = await openReplicas(model, backend, threads, inStages)
  try {
    const step = (age: number) =>
      Promise.all(replicas.map(each => each.update(batch, { learningRate: 0.01, age, seed: 0 })))
    const before = await tensorsOf(replicas)
    const reports = await step(0)
    const updates = await tensorsOf(replicas)
    for (const [name, values] of updates) addScaled(values, before.get(name)!, -1)

    const seconds: number[] = []
    for (let age = 1; age <= TIMED_STEPS; age++) {
      const start = performance.now()
      await step(age)
      seconds.push((performance.now() - start) / 1000)
    }
    return {
      loss: reports[0]!.loss,
      gradientNorm: Math.hypot(...reports.map(({ gradientNorm }) => gradientNorm)),
      updates,
      tokensPerSecond: model.tokens(BATCH_SIZE) / median(seconds),
    }
  } finally {
    for (const replica of replicas) await replica.release()
  }
}
