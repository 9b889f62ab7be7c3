import type { Model } from '../../models/model.ts'
import type { Batch, Measurement, TracedBackend, TrainingMemory } from '../engine.ts'
import { evaluationGraph, measurementOf } from '../evaluation-graph.ts'
import { openSession } from '../open-session.ts'
import { optimize } from '../optimize.ts'
import type { Session } from '../session.ts'
import { feedsOf, parameterName, views } from '../signature.ts'
import { accumulate, sumsIn } from './accumulate.ts'
import { INPUT_GRADIENT, jointGraph, OUTPUT } from './joint-graph.ts'
import { layoutRead } from './layout-read.ts'

/**
 * Computes the loss of a micro-batch from the activations of a pipeline's last stage. A batch holds those as `inputs`,
 * and `targets`.
 */
export interface HeadGraph {
  /** Adds the gradients of the parameters to those in the stage's memory, and returns that of the activations. */
  lossAndGradients(batch: Batch): Promise<{ loss: number; gradient: Float32Array }>
  evaluate(batch: Batch): Promise<Measurement>
  release(): Promise<void>
}

/**
 * Compiles the head of a model: forward and backward pass in one run.
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function openHead(
  head: Model,
  memory: TrainingMemory,
  { batchSize, threads, backend = 'cpu' }: { batchSize: number; threads: number; backend?: TracedBackend },
): Promise<HeadGraph> {
  const layout = layoutRead(memory.layout, head.parts!)
  const inputs = head.inputs(batchSize)
  const joint = await jointGraph({ layout, inputs, outputShape: [], run: head.loss })
  const evaluationSource = await evaluationGraph(head, layout, batchSize)
  const parameters = views(layout, memory.parameters, parameterName)
  const init = { provider: backend, threads }
  const graph = accumulate(optimize(joint, { threads, backend }), layout)
  const training = await openSession(graph, { ...parameters, ...sumsIn(layout, memory.gradients) }, init)
  let evaluation: Promise<Session> | undefined
  return {
    lossAndGradients: async batch => {
      const { [OUTPUT]: loss, [INPUT_GRADIENT]: gradient } = await training.run(feedsOf(batch))
      return { loss: loss![0]!, gradient: gradient as Float32Array }
    },
    evaluate: async batch => {
      evaluation ??= openSession(optimize(evaluationSource, { threads, backend }), parameters, init)
      return measurementOf(await (await evaluation).run(feedsOf(batch)))
    },
    release: async () => {
      // An evaluation session that failed to open has nothing to release, and `evaluate` has thrown its error.
      await Promise.all([training, await evaluation?.catch(() => undefined)].map(session => session?.release()))
    },
  }
}
