/**
 * Compares the adapter's gradient under a memory limit with that of one graph on a float32 base.
 *
 *   node experiments/fine-tuning/finetune-gradients.ts <model.gguf> [context] [limit in bytes]
 */
import { type BasePlan, type BlockwiseModel, prepareBase } from '../../src/compute/blockwise/prepare-base.ts'
import { adapterModel } from '../../src/compute/models/adapter.ts'
import { createBase } from '../../src/compute/models/create-frozen.ts'
import type { Model } from '../../src/compute/models/model.ts'
import { compileGraph } from '../../src/compute/replica/compile-graph.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { storedBase } from '../../src/pretrained/gguf/locate-tensors.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'

const path = process.argv[2]!
const [context = 2048, memory = 2e9] = process.argv.slice(3).map(Number)
const base = await createBase(await storedBase(path))
const init = { data: { kind: 'text', vocabulary: base.model.vocabulary }, seed: 0, file: '' } as const
const model = adapterModel({ context })({ ...init, base }) as BlockwiseModel
const layout = layoutParameters(model.parameters)
const stream = random('gradients')
const parameters = sharedFloats(layout.length)
parameters.set(parameters.map(() => 0.01 * stream.normal()))
const tokens = Int32Array.from({ length: context + 1 }, () => stream.integer(model.vocabulary))

async function step(of: Model, plan?: BasePlan): Promise<{ loss: number; gradients: Float32Array }> {
  const gradients = sharedFloats(layout.length)
  const graph = await compileGraph(
    of,
    { layout, parameters, gradients },
    { backend: 'cpu', threads: 2, batchSize: 1, microBatches: 1, plan },
  )
  const loss = await graph.lossAndGradients({ inputs: tokens.subarray(0, -1), targets: tokens.subarray(1) })
  await graph.release()
  return { loss, gradients }
}

const shapes = [{ rows: 1, time: context, packed: false }]
const plan = await prepareBase(model, { parts: model.parts, shapes, tapes: 1, reservedBytes: 0, memory })
const found = await step(model, plan)
const expected = await step(adapterModel({ context })({ ...init, base: await openGguf(path) }))
const largest = (values: Float32Array): number => values.reduce((most, value) => Math.max(most, Math.abs(value)), 0)
const relativeError =
  largest(found.gradients.map((value, i) => value - expected.gradients[i]!)) / largest(expected.gradients)
console.log(JSON.stringify({ plan: plan.summary, losses: [found.loss, expected.loss], relativeError }))
