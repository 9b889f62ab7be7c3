import type { InputSpec, Model } from '../models/model.ts'
import { zeroBatch } from './batches.ts'
import { type Batch, gradientTensors, type TrainingGraph, type TrainingMemory } from './engine.ts'
import { evaluationGraph } from './evaluation-graph.ts'
import { clipExamples, EXAMPLE_WEIGHTS } from './examples/clip-examples.ts'
import { type Graph, sizeOf } from './graph.ts'
import { gradientName } from './signature.ts'
import { accumulate, sumsIn } from './stage/accumulate.ts'
import { openStep, type TracedEngine, traceTraining, trainingGraph } from './training-graph.ts'

export interface ClippedGraphInit {
  /** Examples in a batch of an evaluation. */
  batchSize: number
  /** Examples that are computed together, at most. Each needs memory for a gradient of its own. */
  together: number
  /** Largest norm of an example's gradient. */
  clip: number
}

/**
 * Compiles a graph whose gradient is the sum of the examples' gradients, each clipped, of a batch of any size; its loss is their mean.
 * Models whose examples depend on each other in a batch are computed one example at a time.
 * @throws MurmurError `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`
 */
export async function compileClipped(
  engine: TracedEngine,
  model: Model,
  memory: TrainingMemory,
  { batchSize, together, clip }: ClippedGraphInit,
): Promise<TrainingGraph> {
  const layout = { ...memory.layout, tensors: gradientTensors(memory) }
  const gradients = layout.tensors.map(({ name }) => gradientName(name))
  const clipped = async (examples: number): Promise<{ examples: number; graph: Graph } | undefined> => {
    const traced = await traceTraining(model, examples, memory, engine.precision)
    const graph = clipExamples(traced, { gradients, examples, clip })
    return graph && { examples, graph: accumulate(graph, layout) }
  }
  const { examples, graph } = ((await clipped(together)) ?? (await clipped(1)))!
  const evaluation = await evaluationGraph(model, memory.layout, batchSize)
  const read = { ...memory, frozen: model.frozen }
  const step = await openStep(graph, read, sumsIn(layout, memory.gradients), engine)
  const some = trainingGraph(step, evaluation, read, engine)
  const inputs = model.inputs(examples)
  const [{ name, shape }] = inputs as readonly [InputSpec]
  return {
    ...some,
    lossAndGradients: async (batch, { seed = 0 } = {}) => {
      const count = (examples * batch[name]!.length) / sizeOf(shape)
      let loss = 0
      memory.gradients.fill(0)
      for (let first = 0; first < count; first += examples) {
        const part = filled(inputs, batch, { first, count })
        const share = Math.min(examples, count - first) / count
        loss += share * (await some.lossAndGradients(part, { seed: seed + first }))
      }
      return loss
    },
  }
}

/** The examples of a batch from `first` on. Where there are too few to fill the inputs, the last one is repeated, with weight 0. */
function filled(inputs: readonly InputSpec[], batch: Batch, { first, count }: { first: number; count: number }): Batch {
  const part = zeroBatch(inputs)
  const examples = inputs[0]!.shape[0]!
  const taken = Array.from({ length: examples }, (_, i) => Math.min(first + i, count - 1))
  for (const [name, values] of Object.entries(part)) {
    const size = values.length / examples
    for (const [i, example] of taken.entries()) {
      values.set(batch[name]!.subarray(example * size, (example + 1) * size), i * size)
    }
  }
  return { ...part, [EXAMPLE_WEIGHTS]: Float32Array.from(taken, (_, i) => Number(first + i < count)) }
}
