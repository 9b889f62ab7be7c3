import * as tf from '@tensorflow/tfjs-core'
import test from 'ava'
import { packExamples } from '../../../../src/compute/data/examples/pack-examples.ts'
import { eagerEngine } from '../../../../src/compute/engine/eager/eager-engine.ts'
import type { Engine } from '../../../../src/compute/engine/engine.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { distilled } from '../../../../src/compute/models/distilled.ts'
import type { FrozenModel } from '../../../../src/compute/models/frozen-model.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import type { Model, SequenceModel } from '../../../../src/compute/models/model.ts'
import { packedModel } from '../../../../src/compute/models/packed-model.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { relativeError } from '../../../support/relative-error.ts'

const student = gpt({ layers: 1, width: 16, heads: 2, context: 6, vocabulary: 11 })
/** With embeddings that stand for no token, and a longer context. */
const settings = createModel.settings.parse({
  kind: 'llama',
  layers: 1,
  width: 8,
  heads: 2,
  keyValueHeads: 1,
  context: 9,
})
const teacherModel = (await createModel(settings)({
  data: { kind: 'text', vocabulary: 13 },
  seed: 0,
  file: '',
})) as SequenceModel
const tokens = (seed: number) => Int32Array.from({ length: 12 }, (_, i) => (i * seed) % 11)
const batch = { inputs: tokens(3), targets: tokens(5) }

function memoryOf({ parameters }: Pick<Model, 'parameters'>) {
  const layout = layoutParameters(parameters)
  const memory = { layout, parameters: sharedFloats(layout.length), gradients: sharedFloats(layout.length) }
  const stream = random('distilled')
  for (let i = 0; i < layout.length; i++) memory.parameters[i] = 0.4 * stream.normal()
  return memory
}

const teacher: FrozenModel = { settings, vocabulary: 13, memory: memoryOf(teacherModel) }

/** The loss as a formula in plain TensorFlow.js. */
function plain(share: number): Model {
  const { layout, parameters } = teacher.memory
  const values = () =>
    Object.fromEntries(
      layout.tensors.map(({ name, offset, length, shape }) => [
        name,
        tf.tensor(parameters.slice(offset, offset + length), [...shape]),
      ]),
    )
  return {
    ...student,
    loss(own, { inputs, targets }) {
      const logarithms = tf.logSoftmax(student.logits(own, inputs!))
      const expected = tf.softmax(tf.slice(teacherModel.logits(values(), inputs!), [0, 0, 0], [-1, -1, 11]))
      const actual = tf.oneHot(targets as tf.Tensor2D, 11, 1, 0, 'float32') as tf.Tensor
      const mixed = tf.add(tf.mul(expected, share), tf.mul(actual, 1 - share))
      return tf.neg(tf.mean(tf.sum(tf.mul(mixed, logarithms), -1)))
    },
  }
}

async function measured(model: Model, open: () => Promise<Engine>) {
  const memory = memoryOf(student)
  const graph = await (await open()).compileTraining(model, 2, memory)
  const loss = await graph.lossAndGradients(batch)
  const evaluation = await graph.evaluate(batch)
  await graph.release()
  return { loss, gradients: memory.gradients, evaluation }
}

for (const share of [1, 0.4]) {
  test.serial(`loss and gradients are those of the formula, with ${share} of the teacher`, async t => {
    const expected = await measured(plain(share), () => eagerEngine('javascript'))
    const found = await measured(await distilled(student, teacher, { share }), async () => onnxEngine())
    t.true(Math.abs(found.loss - expected.loss) < 1e-5, `${found.loss}, expected ${expected.loss}`)
    const error = relativeError(found.gradients, expected.gradients)
    t.true(error < 1e-5, `relative error ${error}`)
    const ordinary = await measured(student, async () => onnxEngine())
    t.deepEqual(found.evaluation, ordinary.evaluation)
    t.true(relativeError(ordinary.gradients, expected.gradients) > 0.1)
  })
}

test.serial('packed and padded examples have the loss and gradients of separate rows', async t => {
  const model = await distilled(student, teacher, { share: 1 })
  const expected = await measured(model, async () => onnxEngine())
  const examples = [0, 6].map(at => ({
    tokens: [...batch.inputs.subarray(at, at + 6), 0],
    trained: Array.from({ length: 7 }, (_, i) => i > 0),
  }))
  const [pack] = packExamples(examples, [{ tokens: 16, targets: 16 }])
  const memory = memoryOf(student)
  const graph = await onnxEngine().compileTraining(packedModel(model, pack!.shape), 1, memory)
  t.teardown(() => graph.release())
  t.true(Math.abs((await graph.lossAndGradients(pack!.batch)) - expected.loss) < 1e-5)
  t.true(relativeError(memory.gradients, expected.gradients) < 1e-5)
})

test('a teacher must know as many tokens, and see as many at once', async t => {
  const refused = async (own: SequenceModel, message: RegExp) =>
    await t.throwsAsync(distilled(own, teacher, { share: 1 }), { code: 'MODEL_MISMATCH', message })
  await refused(
    gpt({ layers: 1, width: 8, heads: 1, context: 6, vocabulary: 14 }),
    /vocabulary of at least 14 tokens, got 13/,
  )
  await refused(
    gpt({ layers: 1, width: 8, heads: 1, context: 10, vocabulary: 11 }),
    /context of at least 10 tokens, got 9/,
  )
})
