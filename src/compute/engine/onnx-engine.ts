import type { Tensor } from '@tensorflow/tfjs-core'
import type { InputSpec, Model, NamedTensors } from '../models/model.ts'
import type {
  EngineInit,
  InferenceGraph,
  InferenceMemory,
  Precision,
  TracedBackend,
  TrainingGraph,
  TrainingMemory,
} from './engine.ts'
import { evaluationGraph } from './evaluation-graph.ts'
import { halvingPays, openHalvedStep, traceHalf } from './halves/halved-step.ts'
import { openSession } from './open-session.ts'
import { optimize } from './optimize.ts'
import { disableDropout } from './passes/dropout.ts'
import {
  batchInput,
  batchOf,
  feedsOf,
  gradientViews,
  parameterInputs,
  parametersOf,
  parameterViews,
  withFrozen,
} from './signature.ts'
import { traceOrSurvey } from './survey.ts'
import { openStep, type TracedEngine, traceTraining, trainingGraph } from './training-graph.ts'

/** An engine that traces tfjs code into ONNX graphs and runs them with onnxruntime. */
export function onnxEngine(init: EngineInit = {}): TracedEngine {
  const { backend = 'cpu', threads = 1, precision = 'float32' } = init
  if (!Number.isInteger(threads) || threads < 1) {
    throw new TypeError(`Expected \`threads\` to be an integer >= 1, got ${threads}`)
  }
  return new OnnxEngine(backend, threads, precision)
}

class OnnxEngine implements TracedEngine {
  readonly backend: TracedBackend
  readonly threads: number
  readonly precision: Precision

  constructor(backend: TracedBackend, threads: number, precision: Precision) {
    this.backend = backend
    this.threads = threads
    this.precision = precision
  }

  async compileTraining(model: Model, batchSize: number, memory: TrainingMemory): Promise<TrainingGraph> {
    const read = { ...memory, frozen: model.frozen }
    const halves = halvingPays(model, batchSize, memory, this)
    const graph = halves
      ? await traceHalf(model, batchSize, memory)
      : await traceTraining(model, batchSize, memory, this.precision)
    // Compiled now, although it runs later, so that a model that cannot be traced fails before training.
    const evaluation = await evaluationGraph(model, memory.layout, batchSize)
    const step = halves
      ? await openHalvedStep(graph, read, this)
      : await openStep(graph, read, gradientViews(memory), this)
    return trainingGraph(step, evaluation, read, this)
  }

  async compileInference(
    forward: (parameters: NamedTensors, batch: NamedTensors) => Tensor,
    inputs: readonly InputSpec[],
    memory: InferenceMemory,
  ): Promise<InferenceGraph> {
    const read = withFrozen(memory.layout, memory)
    const traced = await traceOrSurvey([...parameterInputs(read), ...inputs.map(batchInput)], tensors => ({
      output: forward(parametersOf(tensors, read), batchOf(tensors, inputs)),
    }))
    const bound = { ...parameterViews(memory), ...(memory.output && { output: memory.output }) }
    const session = await openSession(optimize(disableDropout(traced), this), bound, {
      provider: this.backend,
      threads: this.threads,
    })
    return {
      run: async batch => {
        const { output = memory.output } = await session.run(feedsOf(batch))
        return [output instanceof Float32Array ? output : Float32Array.from(output!)]
      },
      release: () => session.release(),
    }
  }
}
