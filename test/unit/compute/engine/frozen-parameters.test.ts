import test from 'ava'
import { eagerEngine } from '../../../../src/compute/engine/eager/eager-engine.ts'
import type { Engine } from '../../../../src/compute/engine/engine.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { optimize } from '../../../../src/compute/engine/optimize.ts'
import { traceTraining } from '../../../../src/compute/engine/training-graph.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import type { Model, SequenceModel } from '../../../../src/compute/models/model.ts'
import type { ModelMemory } from '../../../../src/compute/models/model-memory.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { relativeError } from '../../../support/relative-error.ts'

// tfjs has one active backend for the process: these tests must not overlap.
const serial = test.serial

const whole = gpt({ layers: 2, width: 16, heads: 2, context: 6, vocabulary: 11 })
const isTrained = (name: string) => /mlp.*weight/.test(name)
const tokens = (seed: number) => Int32Array.from({ length: 12 }, (_, i) => (i * seed) % 11)
const batch = { inputs: tokens(3), targets: tokens(5) }

function memoryOf(parameters: Model['parameters']): ModelMemory & { gradients: Float32Array<SharedArrayBuffer> } {
  const layout = layoutParameters(parameters)
  const memory = { layout, parameters: sharedFloats(layout.length), gradients: sharedFloats(layout.length) }
  for (const { name, offset, length } of layout.tensors) {
    const stream = random(name)
    for (let i = 0; i < length; i++)
      memory.parameters[offset + i] = (/ln_.*weight/.test(name) ? 1 : 0) + 0.3 * stream.normal()
  }
  return memory
}

/** The same model, of which only some matrices are trained. */
function partly(): { model: SequenceModel; memory: ReturnType<typeof memoryOf>; frozen: ModelMemory } {
  const frozen = memoryOf(whole.parameters.filter(({ name }) => !isTrained(name)))
  const parameters = whole.parameters.filter(({ name }) => isTrained(name))
  return { model: { ...whole, parameters, frozen }, memory: memoryOf(parameters), frozen }
}

const engines: Readonly<Record<string, () => Promise<Engine>>> = {
  cpu: async () => onnxEngine(),
  javascript: () => eagerEngine('javascript'),
}

for (const [name, open] of Object.entries(engines)) {
  serial(`${name}: gradients beside frozen parameters are those of the whole model`, async t => {
    const engine = await open()
    const all = memoryOf(whole.parameters)
    const reference = await engine.compileTraining(whole, 2, all)
    const { model, memory, frozen } = partly()
    const graph = await engine.compileTraining(model, 2, memory)
    try {
      const loss = await graph.lossAndGradients(batch)
      t.true(Math.abs(loss - (await reference.lossAndGradients(batch))) < 1e-6)
      t.true(Math.abs((await graph.evaluate(batch)).loss - loss) < 1e-6)
      for (const { name, offset, length } of memory.layout.tensors) {
        const own = memory.gradients.subarray(offset, offset + length)
        const same = all.layout.tensors.find(tensor => tensor.name === name)!
        const error = relativeError(own, all.gradients.subarray(same.offset, same.offset + length))
        t.true(error <= 1e-6, `d ${name}: relative error ${error}`)
      }
      frozen.parameters.fill(0)
      t.not((await graph.evaluate(batch)).loss, loss, 'frozen parameters are read where they are')
    } finally {
      await graph.release()
      await reference.release()
    }
  })

  serial(`${name}: the logits read frozen parameters`, async t => {
    const engine = await open()
    const inputs = [{ name: 'inputs', shape: [2, 6], dtype: 'int32' }] as const
    const logits = async (model: SequenceModel, memory: ModelMemory) => {
      const graph = await engine.compileInference((p, b) => model.logits(p, b.inputs!), inputs, { ...model, ...memory })
      const [values] = await graph.run({ inputs: batch.inputs })
      await graph.release()
      return values!
    }
    const { model, memory } = partly()
    t.true(relativeError(await logits(model, memory), await logits(whole, memoryOf(whole.parameters))) <= 1e-6)
  })
}

serial('products that only frozen parameters need are not computed', async t => {
  const products = async (model: Model, memory: ReturnType<typeof memoryOf>) => {
    const graph = optimize(await traceTraining(model, 2, memory, 'float32'))
    return graph.nodes.filter(({ op }) => op === 'MatMul').length
  }
  const { model, memory } = partly()
  // Gradients of 5 frozen matrices, and 7 products that lead from the first trained matrix down to the embeddings.
  t.is((await products(whole, memoryOf(whole.parameters))) - (await products(model, memory)), 12)
})
