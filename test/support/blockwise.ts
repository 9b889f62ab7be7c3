import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BlockwiseModel } from '../../src/compute/blockwise/prepare-base.ts'
import { exampleBatch } from '../../src/compute/data/examples/example-batch.ts'
import type { Batch } from '../../src/compute/engine/engine.ts'
import { adapterModel } from '../../src/compute/models/adapter.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { type CompileGraphInit, compileGraph } from '../../src/compute/replica/compile-graph.ts'
import { BaseWeights } from '../../src/compute/weights/base-weights.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { randomLanguageModel } from './random-language-model.ts'
import { relativeError } from './relative-error.ts'
import { processFolder } from './tiny-text.ts'

/** Two chunks of the head and a shorter third. */
const VOCABULARY = 3200

/** An adapter on a random base whose weights are in a file. */
export async function adaptedOnDisk(
  settings: object,
  adapter: object = { rank: 2 },
  vocabulary = VOCABULARY,
): Promise<{ model: BlockwiseModel; path: string }> {
  const sizes = { kind: 'llama', layers: 3, width: 16, heads: 4, context: 32 }
  const { model, memory } = await randomLanguageModel(createModel.settings.parse({ ...sizes, ...settings }), vocabulary)
  const path = join(mkdtempSync(join(processFolder(), 'base-')), 'weights')
  writeFileSync(path, memory.parameters)
  const tensors = memory.layout.tensors.map(({ name, shape, offset }) => [
    name,
    { path, shape, offset: 4 * offset, format: 'F32', order: { kind: 'same' } },
  ])
  const base = { model, memory: new BaseWeights(memory.layout, Object.fromEntries(tensors)) }
  const init = { data: { kind: 'text', vocabulary }, seed: 0, file: '', base } as const
  return { model: adapterModel({ context: model.context, ...adapter })(init) as BlockwiseModel, path }
}

const tokens = (length: number, vocabulary = VOCABULARY): number[] =>
  Array.from({ length }, (_, i) => (i * i * 977 + length) % vocabulary)

/** A random model with a tied head often predicts its input, so these targets give an accuracy above zero. */
export const textBatch = (length: number, vocabulary = VOCABULARY): Batch => ({
  inputs: Int32Array.from(tokens(length, vocabulary)),
  targets: Int32Array.from(tokens(length, vocabulary), (token, i) => (i % 4 ? token : i % vocabulary)),
})

/** With a shared prefix. Two in a pass make rows of two sizes. */
export const examples: Batch = exampleBatch(
  [25, 20, 6].map(length => ({
    tokens: [7, 8, 9, ...tokens(length)],
    trained: tokens(length + 3).map((_, i) => i > 5),
  })),
)

interface Outcome {
  /** Of training and of evaluation. */
  losses: Float32Array
  accuracy: number
  gradients: Float32Array
}

/** The second of two steps with a random adapter, so that nothing may be left from the first. */
export async function stepOf(
  model: BlockwiseModel,
  batch: Batch,
  init: Partial<CompileGraphInit> = {},
): Promise<Outcome> {
  const layout = layoutParameters(model.parameters)
  const memory = { layout, parameters: sharedFloats(layout.length), gradients: sharedFloats(layout.length) }
  const lengths = { longest: 28, mostTrained: 22, trainedShare: 0.3, mean: 20 }
  const packing = batch.sizes && { lengths, sample: batch, scratch: sharedFloats(layout.length) }
  const batchSize = packing ? 2 : batch.inputs!.length / model.context
  const graph = await compileGraph(model, memory, { backend: 'cpu', batchSize, microBatches: 1, packing, ...init })
  try {
    await graph.lossAndGradients(batch)
    const stream = random('adapter')
    for (let i = 0; i < layout.length; i++) memory.parameters[i] = 0.03 * stream.normal()
    const trained = await graph.lossAndGradients(batch, { lossScale: 4 })
    const { loss, metrics } = await graph.evaluate(batch)
    return { losses: Float32Array.of(trained, loss), accuracy: metrics.accuracy!, gradients: memory.gradients }
  } finally {
    await graph.release()
  }
}

export const largestError = (found: Outcome, expected: Outcome): number =>
  Math.max(
    relativeError(found.losses, expected.losses),
    relativeError(found.gradients, expected.gradients),
    Math.abs(found.accuracy - expected.accuracy),
  )
