import { mul, type Scalar } from '@tensorflow/tfjs-core'
import { sharedFloats } from '../../../core/vectors/parameters.ts'
import type { Model } from '../../models/model.ts'
import { microBatches } from '../batches.ts'
import { GraphBuilder } from '../builder.ts'
import type { ReadMemory, TrainingMemory } from '../engine.ts'
import type { Graph } from '../graph.ts'
import { activationBytes } from '../liveness.ts'
import { openSession } from '../open-session.ts'
import { optimize } from '../optimize.ts'
import { readsInPlace } from '../runtime.ts'
import { allOrNone, releaseAll, type Session, type SessionInit } from '../session.ts'
import { feedsOf, gradientViews, parameterViews } from '../signature.ts'
import { type Step, type TracedEngine, traceTraining } from '../training-graph.ts'
import { openThreadSession } from './thread-session.ts'

/** Tokens in a half, at least: adding the two gradients takes as long for few as for many. */
const LEAST_TOKENS = 128

/** Parameters of the largest model, frozen ones included. It bounds the memory of the second gradient at 64 MiB. */
const MOST_VALUES = 2 ** 24

/** Whether `openHalvedStep` computes the same as one graph for the whole batch, and sooner. */
export const halvingPays = (
  model: Model,
  batchSize: number,
  { layout }: TrainingMemory,
  { backend, threads, precision }: TracedEngine,
): boolean =>
  backend === 'cpu' &&
  precision === 'float32' &&
  readsInPlace &&
  model.separable === true &&
  threads % 2 === 0 &&
  batchSize % 2 === 0 &&
  model.tokens(batchSize / 2) >= LEAST_TOKENS &&
  layout.length + (model.frozen?.parameters.length ?? 0) <= MOST_VALUES

/** Traces half of a batch, with half of its loss: the results for both halves add up to those for the batch. */
export function traceHalf(model: Model, batchSize: number, memory: TrainingMemory): Promise<Graph> {
  const half: Model = { ...model, loss: (...given) => mul<Scalar>(model.loss(...given), 0.5) }
  return traceTraining(half, batchSize / 2, memory, 'float32')
}

/**
 * Computes the halves of a batch at the same time, each on half of the threads, and adds their gradients. Threads inside one operation
 * wait for each other hundreds of times in a step, and onnxruntime copies and transposes on one thread alone.
 * @param half see `traceHalf`
 */
export async function openHalvedStep(
  half: Graph,
  memory: TrainingMemory & ReadMemory,
  engine: TracedEngine,
): Promise<Step> {
  const init = { provider: engine.backend, threads: engine.threads / 2 }
  const graph = optimize(half, { threads: init.threads })
  const parameters = parameterViews(memory)
  const second = sharedFloats(memory.gradients.length)
  const [there, here, sum] = await allOrNone([
    openThreadSession(graph, { ...parameters, ...gradientViews({ ...memory, gradients: second }) }, init),
    openSession(graph, { ...parameters, ...gradientViews(memory) }, init),
    openSum(memory.gradients, second, { ...init, threads: engine.threads }),
  ])
  return {
    activationBytes: 2 * activationBytes(graph),
    async lossAndGradients(batch) {
      const [first, last] = microBatches(batch, 2).map(feedsOf)
      // The other thread begins first, because a run blocks this one.
      const runs = [there!.run(last!), here!.run(first!)] as const
      await Promise.allSettled(runs) // after a failure too, nothing reads the parameters any more
      const halves = await Promise.all(runs)
      await sum!.run({})
      return Math.fround(halves[0].loss![0]! + halves[1].loss![0]!)
    },
    release: () => releaseAll([there!, here!, sum!]),
  }
}

/** Adds `term` to `total` in each run. */
function openSum(total: Float32Array, term: Float32Array, init: SessionInit): Promise<Session> {
  const build = new GraphBuilder()
  const type = { shape: [total.length], dtype: 'float32' } as const
  const sum = build.add('Add', [build.input('total', type), build.input('term', type)])
  return openSession(build.finish(new Map([['sum', sum]])), { total, term, sum: total }, init)
}
