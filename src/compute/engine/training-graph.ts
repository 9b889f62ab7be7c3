import type { Scalar, Tensor } from '@tensorflow/tfjs-core'
import type { Model } from '../models/model.ts'
import {
  type Engine,
  gradientTensors,
  type Precision,
  type ReadMemory,
  type TracedBackend,
  type TrainingGraph,
  type TrainingMemory,
} from './engine.ts'
import { measurementOf } from './evaluation-graph.ts'
import { lossAndGradients, lossScaleName } from './gradients.ts'
import type { Graph } from './graph.ts'
import { activationBytes } from './liveness.ts'
import { openSession } from './open-session.ts'
import { optimize } from './optimize.ts'
import { Orthogonalizers } from './orthogonalize.ts'
import { seedName, seedOf } from './random-values.ts'
import type { Bindings, Session, SessionInit } from './session.ts'
import {
  batchInput,
  batchOf,
  feedsOf,
  gradientName,
  parameterInputs,
  parameterName,
  parametersOf,
  parameterViews,
  scalarInput,
  withFrozen,
} from './signature.ts'
import { traceOrSurvey } from './survey.ts'
import { registerGradients } from './tfjs-gradients.ts'

/** An engine that traces. */
export interface TracedEngine extends Engine {
  readonly backend: TracedBackend
}

/** Traces the forward and backward pass of a model. The outputs are `loss` and a gradient for each trained parameter. */
export async function traceTraining(
  model: Model,
  batchSize: number,
  memory: Pick<TrainingMemory, 'layout' | 'trains' | 'feedback'>,
  precision: Precision,
): Promise<Graph> {
  const read = withFrozen(memory.layout, model)
  await registerGradients()
  const inputs = model.inputs(batchSize)
  const names = gradientTensors(memory).map(({ name }) => name)
  const scale = precision === 'mixed' ? [scalarInput(lossScaleName)] : []
  return await traceOrSurvey([...parameterInputs(read), ...inputs.map(batchInput), ...scale], tensors => {
    const batch = batchOf(tensors, inputs)
    const all = parametersOf(tensors, read)
    const loss = (...values: Tensor[]): Scalar =>
      model.loss({ ...all, ...Object.fromEntries(names.map((name, i) => [name, values[i]!])) }, batch, memory.trains)
    const values = names.map(name => tensors[parameterName(name)]!)
    const found = lossAndGradients(loss, values, tensors[lossScaleName])
    return {
      loss: found.loss,
      ...Object.fromEntries(names.map((name, i) => [gradientName(name), found.gradients[i]!])),
    }
  })
}

/** The compiled forward and backward pass of a training graph. */
export type Step = Pick<TrainingGraph, 'activationBytes' | 'lossAndGradients' | 'release'>

/** Compiles a traced training graph. @param gradients the memory that the graph's outputs are written to */
export async function openStep(
  graph: Graph,
  memory: ReadMemory,
  gradients: Bindings,
  engine: TracedEngine,
): Promise<Step> {
  const optimized = optimize(graph, engine)
  const session = await openSession(optimized, { ...parameterViews(memory), ...gradients }, sessionInit(engine))
  return {
    activationBytes: activationBytes(optimized),
    lossAndGradients: async (batch, { lossScale = 1, seed = 0 } = {}) => {
      const { loss } = await session.run({
        ...feedsOf(batch),
        [lossScaleName]: Float32Array.of(lossScale),
        [seedName]: seedOf(seed),
      })
      return loss![0]!
    },
    release: () => session.release(),
  }
}

/** Adds evaluation and orthogonalisation to a step. Their sessions are created at their first use. */
export function trainingGraph(
  step: Step,
  evaluationSource: Graph,
  memory: ReadMemory,
  engine: TracedEngine,
): TrainingGraph {
  const orthogonalizers = new Orthogonalizers(engine)
  let evaluation: Promise<Session> | undefined
  return {
    ...step,
    backend: engine.backend,
    threads: engine.threads,
    evaluate: async batch => {
      evaluation ??= openSession(optimize(evaluationSource, engine), parameterViews(memory), sessionInit(engine))
      return measurementOf(await (await evaluation).run(feedsOf(batch)))
    },
    orthogonalize: (vector, of = memory.layout) => orthogonalizers.run(vector, of),
    release: async () => {
      // An evaluation that failed to compile has told its caller, and leaves nothing to release.
      const open = [step, orthogonalizers, await evaluation?.catch(() => undefined)]
      await Promise.all(open.map(session => session?.release()))
    },
  }
}

const sessionInit = ({ backend, threads }: TracedEngine): SessionInit => ({ provider: backend, threads })
