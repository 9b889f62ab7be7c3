import { obtainableMemory } from '../../core/machine/free-memory.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import { type Sequence, sequencesOf } from '../data/examples/example.ts'
import { examplesIn, sequencesIn } from '../data/examples/example-batch.ts'
import { type Pack, type PackShape, packExamples, packShapes } from '../data/examples/pack-examples.ts'
import type { ExampleLengths, OpenData } from '../data/open-data.ts'
import {
  type Batch,
  type Engine,
  type Measurement,
  meanMeasurement,
  type TrainingGraph,
  type TrainingMemory,
} from '../engine/engine.ts'
import type { Model, SequenceModel } from '../models/model.ts'
import { packedModel } from '../models/packed-model.ts'
import { clipping } from '../optim/clip.ts'

export interface ExamplePacking {
  lengths: ExampleLengths
  /**
   * A batch whose shape is compiled at once, so that a backend that does not work fails before training. Other shapes
   * are compiled when they are needed.
   */
  sample: Batch
  /** Room for the gradient of one pass. */
  scratch: Float32Array<SharedArrayBuffer>
}

/**
 * Returns what packing a data set's examples needs, or undefined for data whose batches are the model's inputs as they
 * are.
 * @param values the length of a gradient
 */
export const packingOf = (
  { lengths, validation }: OpenData,
  arena: Arena,
  values: number,
): ExamplePacking | undefined => lengths && { lengths, sample: validation[0]!, scratch: arena.floats(values) }

interface ExampleGraphInit extends ExamplePacking {
  /** Most examples in one pass: the size of a micro-batch. */
  together: number
  /** For DP-SGD: the gradient is the sum of the examples' own, each clipped to this norm. @default the mean over trained tokens */
  clip?: number | undefined
}

type GradientInit = Parameters<TrainingGraph['lossAndGradients']>[1]

const trainedIn = (packs: readonly Pack[]): number => packs.reduce((sum, { trained }) => sum + trained, 0)

/**
 * Returns a training graph for batches of examples of any length, which it packs into passes of a few fixed shapes.
 * Every trained token has the same weight, however the batch is divided into passes.
 */
export async function exampleGraph(
  engine: Pick<Engine, 'compileTraining'>,
  model: Model,
  memory: TrainingMemory,
  init: ExampleGraphInit,
): Promise<TrainingGraph> {
  const { scratch, clip } = init
  const shapes = packShapes(init.lengths)
  const packsOf = (sequences: Sequence[]) => packExamples(sequences, shapes, clip === undefined ? init.together : 1)
  const graphs = new Map<PackShape, TrainingGraph>()
  const release = async (): Promise<void> => {
    for (const graph of graphs.values()) await graph.release()
    graphs.clear()
  }
  const graphFor = async (shape: PackShape): Promise<TrainingGraph> => {
    const graph =
      graphs.get(shape) ??
      (await engine.compileTraining(packedModel(model as SequenceModel, shape), 1, { ...memory, gradients: scratch }))
    // Each compiled shape may hold on to its activations, and only the largest alone is known to fit.
    if (!graphs.has(shape) && (graph.activationBytes ?? 0) > obtainableMemory()) await release()
    graphs.set(shape, graph)
    return graph
  }
  const first = await graphFor(packsOf(sequencesIn(init.sample))[0]!.shape)
  /** Adds the gradient of the packs' mean loss to `into`, and returns that loss. */
  const addMean = async (packs: Pack[], into: Float32Array, gradientInit?: GradientInit): Promise<number> => {
    const total = trainedIn(packs)
    let loss = 0
    for (const pack of packs) {
      const share = pack.trained / total
      loss += share * (await (await graphFor(pack.shape)).lossAndGradients(pack.batch, gradientInit))
      addScaled(into, scratch, share)
    }
    return loss
  }
  let summed: Float32Array | undefined
  /** Returns one example's loss and gradient. Its sequences count as one, so they are summed before any clipping. */
  const ownGradient = async (packs: Pack[], gradientInit?: GradientInit): Promise<[number, Float32Array]> => {
    const [pack, ...others] = packs as [Pack, ...Pack[]]
    if (others.length === 0)
      return [await (await graphFor(pack.shape)).lossAndGradients(pack.batch, gradientInit), scratch]
    summed ??= new Float32Array(scratch.length)
    return [await addMean(packs, summed.fill(0), gradientInit), summed]
  }
  return {
    backend: first.backend,
    threads: first.threads,
    activationBytes: first.activationBytes,
    async lossAndGradients(batch, gradientInit) {
      memory.gradients.fill(0)
      if (clip === undefined) return await addMean(packsOf(sequencesIn(batch)), memory.gradients, gradientInit)
      const examples = examplesIn(batch).map(example => packsOf(sequencesOf(example)))
      const total = trainedIn(examples.flat())
      let loss = 0
      for (const packs of examples) {
        const [own, gradient] = await ownGradient(packs, gradientInit)
        loss += (own * trainedIn(packs)) / total
        addScaled(memory.gradients, gradient, clipping(gradient, clip).scale)
      }
      return loss
    },
    async evaluate(batch) {
      const examples = sequencesIn(batch)
      const packs = packsOf(examples)
      const parts: Measurement[] = []
      for (const pack of packs) parts.push(await (await graphFor(pack.shape)).evaluate(pack.batch))
      const mean = meanMeasurement(
        parts,
        packs.map(({ trained }) => trained),
      )
      if (!mean.best) return mean
      // Packing has reordered and padded the predicted tokens, so put them back into the examples' order.
      const best = new Map(
        packs.flatMap((pack, i) => {
          const tokens = [...parts[i]!.best!]
          return pack.examples.map(example => [example, tokens.splice(0, example.trained.filter(Boolean).length)])
        }),
      )
      return { ...mean, best: examples.flatMap(example => best.get(example)!) }
    },
    orthogonalize: (...vector) => [...graphs.values()][0]!.orthogonalize(...vector),
    release,
  }
}
