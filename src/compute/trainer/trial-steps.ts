import { createArena } from '../../core/arena.ts'
import { layoutParameters } from '../../core/layout.ts'
import { median } from '../../core/median.ts'
import { random } from '../../core/random.ts'
import { sumOfSquares } from '../../core/vector.ts'
import type { BuiltInBackend } from '../engine/engine.ts'
import { gpt } from '../models/gpt.ts'
import { createOptimizer } from '../optim/registry.ts'
import { openReplica } from '../replica/open-replica.ts'
import { initialParameters } from './assemble-trainer.ts'

/** A GPU shows its speed only on the large GPT, for which a software adapter would need minutes. */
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
  /** The loss, the gradient norm or a tensor's name. */
  of: string
  /** Relative, in the Euclidean norm; null if it is not finite. */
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
 * @public called in a child process by `murmur doctor --verify`
 */
export async function compareWithCpu(backend: BuiltInBackend, size: TrialSize, threads: number): Promise<Comparison> {
  const trial = await runTrial(backend, size, threads)
  const cpu = await runTrial('cpu', size, threads)
  return {
    parameters: cpu.updates.values().reduce((sum, { length }) => sum + length, 0),
    worst: worstDeviation(trial, cpu),
    tokensPerSecond: trial.tokensPerSecond,
    cpuTokensPerSecond: cpu.tokensPerSecond,
  }
}

/** Tensor by tensor, because a wrong bias would vanish in the norm of the whole update. */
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

async function runTrial(backend: BuiltInBackend, size: TrialSize, threads: number): Promise<Trial> {
  const model = gpt(MODELS[size])
  const layout = layoutParameters(model.parameters)
  const arena = createArena()
  const parameters = initialParameters(model, layout, 1, arena)
  const before = parameters.slice()
  const stream = random('trial')
  const tokens = () =>
    Int32Array.from({ length: model.tokens(BATCH_SIZE) }, () => stream.integer(MODELS[size].vocabulary))
  const batch = { inputs: tokens(), targets: tokens() }
  const replica = await openReplica(backend, {
    model,
    layout,
    parameters,
    arena,
    threads,
    batchSize: BATCH_SIZE,
    microBatches: 1,
    // Muon, or Adam with its usual epsilon, would magnify the rounding errors of small gradients.
    optimizer: createOptimizer.settings.parse({ kind: 'adamw', epsilon: 1e-3, weightDecay: 0 }),
    gradientClip: 1,
    precision: 'float32',
  })
  try {
    const step = (age: number) => replica.update(batch, { learningRate: 0.01, age, seed: 0 })
    const report = await step(0)
    const after = new Float32Array(layout.length)
    await replica.read(0, after)
    const update = after.map((value, i) => value - before[i]!)

    const seconds: number[] = []
    for (let age = 1; age <= TIMED_STEPS; age++) {
      const start = performance.now()
      await step(age)
      seconds.push((performance.now() - start) / 1000)
    }
    return {
      ...report,
      updates: new Map(
        layout.tensors.map(({ name, offset, length }) => [name, update.subarray(offset, offset + length)]),
      ),
      tokensPerSecond: model.tokens(BATCH_SIZE) / median(seconds),
    }
  } finally {
    await replica.release()
  }
}
