import { requireCombinable } from '../../core/combinations/conflicts.ts'
import type { SecretRandom } from '../../core/math/secret-random.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import { compileClipped } from '../engine/clipped-graph.ts'
import {
  type BuiltInBackend,
  gradientTensors,
  isEager,
  type TrainingGraph,
  type TrainingMemory,
} from '../engine/engine.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import type { Model } from '../models/model.ts'
import type { PrivacyPlan } from './privacy-plan.ts'

/** The plan and the secret source of noise that make gradients private. */
export interface Protection {
  plan: PrivacyPlan
  random: SecretRandom
}

export interface ClippedSumsInit {
  backend: BuiltInBackend
  threads?: number | undefined
  /** The mean number of examples in a training batch, and the exact number in an evaluation batch. */
  batchSize: number
  /** The number of micro-batches into which a batch is divided to save memory. */
  microBatches: number
  /** Largest norm of an example's gradient. */
  clip: number
}

/**
 * The most values in the per-example gradients that are computed together. More would not fit into a processor's cache.
 */
const MOST_VALUES = 2 ** 22

/**
 * Compiles a graph for `privateGraph`, whose gradient is the sum of the examples' clipped gradients.
 * @throws MurmurError `USAGE` for a model that stores statistics of its batches, which no noise would cover;
 * `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`
 */
export async function compileClippedSums(
  model: Model,
  memory: TrainingMemory,
  { backend, threads, batchSize, microBatches, clip }: ClippedSumsInit,
): Promise<TrainingGraph> {
  const statistic = memory.layout.tensors.find(tensor => tensor.statistic)
  requireCombinable({ privacy: true, statistics: statistic !== undefined }, { statistic: statistic?.name })
  requireCombinable({ privacy: true, [backend]: true }, { backend })
  if (isEager(backend)) throw new RangeError(`Expected a traced backend, got ${backend}`)
  const room = Math.max(1, Math.floor(MOST_VALUES / memory.layout.length))
  const most = batchSize + 2 * Math.sqrt(batchSize) // hardly any batch is larger
  const together = Math.min(Math.ceil(most / microBatches), room)
  return await compileClipped(onnxEngine({ backend, threads }), model, memory, { batchSize, together, clip })
}

/**
 * Wraps a graph for DP-SGD (Abadi et al. 2016, arXiv:1607.00133): the sum of the clipped gradients gets normal noise
 * before it is divided by the expected number of examples. What is made of it later, such as an optimizer's update or
 * an average with other peers, reveals no more.
 * @param graph a graph whose gradient is the sum of the examples' own, each clipped to a norm of `plan.clip`
 */
export function privateGraph(
  graph: TrainingGraph,
  memory: TrainingMemory,
  { plan, random }: Protection,
): TrainingGraph {
  const expected = plan.rate * plan.examples
  let latest = 0
  let drawn: Float32Array | undefined
  const addNoise = (values: Float32Array): void => {
    for (const { offset, length, frozen } of gradientTensors(memory))
      if (!frozen) random.addNormal(values.subarray(offset, offset + length), plan.noise * plan.clip)
  }
  return {
    ...graph,
    lossAndGradients: async (batch, init) => {
      let noise: Float32Array | undefined
      // The noise for a large adapter takes as long as a GPU's step, so it is drawn meanwhile where that is possible.
      const meanwhile = (): void => {
        drawn ??= new Float32Array(memory.gradients.length)
        addNoise(drawn.fill(0))
        noise = drawn
        init?.meanwhile?.()
      }
      const loss = await graph.lossAndGradients(batch, { ...init, meanwhile })
      if (noise) addScaled(memory.gradients, noise, 1)
      else addNoise(memory.gradients)
      for (const { offset, length, frozen } of gradientTensors(memory)) {
        const gradient = memory.gradients.subarray(offset, offset + length)
        // A frozen tensor gets no noise, so its gradient is cleared: the guarantee must not depend on a backend leaving
        // it out.
        if (frozen) gradient.fill(0)
        else for (let i = 0; i < length; i++) gradient[i] = gradient[i]! / expected
      }
      // An empty batch has no loss, so the latest one is repeated. Its noise counts like any other.
      if (Object.values(batch)[0]!.length > 0) latest = loss
      return latest
    },
  }
}
