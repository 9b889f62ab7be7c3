import * as tf from '@tensorflow/tfjs-core'
import '@tensorflow/tfjs-backend-cpu'
import test from 'ava'
import { registerGradients } from '../../../../src/compute/engine/tfjs-gradients.ts'
import { cnn } from '../../../../src/compute/models/cnn.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { crossEntropy } from '../../../../src/compute/models/layers.ts'
import { mlp } from '../../../../src/compute/models/mlp.ts'
import type { Model, ModelPart, NamedTensors } from '../../../../src/compute/models/model.ts'
import { random } from '../../../../src/core/math/random.ts'

const models = {
  gpt: gpt({ layers: 2, width: 8, heads: 2, context: 5, vocabulary: 3 }),
  mlp: mlp({ inputs: 4, hidden: [6, 5], classes: 3 }),
  cnn: cnn({ shape: [9, 8, 1], channels: [3, 4], kernel: 3, hidden: [5], classes: 3 }),
}

for (const [name, model] of Object.entries(models)) {
  test.serial(`${name}: computed part by part, loss and gradients are the whole model's to the bit`, async t => {
    await tf.setBackend('cpu')
    await registerGradients()
    const stream = random(name)
    const parameters = Object.fromEntries(
      model.parameters.map(each => [each.name, tensorOf({ ...each, dtype: 'float32' }, () => stream.normal() / 3)]),
    )
    const batch = Object.fromEntries(
      model
        .inputs(2)
        .map(each => [each.name, tensorOf(each, () => (each.dtype === 'int32' ? stream.integer(3) : stream.next()))]),
    )
    const names = Object.keys(parameters)
    const whole = tf.valueAndGrads((...values) =>
      model.loss(Object.fromEntries(names.map((each, i) => [each, values[i]!])), batch),
    )(Object.values(parameters))
    const { loss, gradients } = partByPart(model, parameters, batch)
    t.deepEqual(loss.dataSync(), whole.value.dataSync())
    for (const [i, each] of names.entries()) {
      t.deepEqual(gradients.get(each)!.dataSync(), whole.grads[i]!.dataSync(), each)
    }
    t.is(gradients.size, names.length)
  })
}

/** Simulates peers that host one part each: a part reads its own and shared parameters and its neighbours' tensors. */
function partByPart(model: Model, parameters: NamedTensors, batch: NamedTensors) {
  const inputs = [batch.inputs!]
  for (const part of model.parts!) {
    const input = inputs.at(-1)!
    if (input.shape.slice(1).join() !== part.input.shape.join()) throw new Error(`${part.name} got [${input.shape}]`)
    inputs.push(part.run(readBy(part, parameters), input))
  }
  const logits = inputs.pop()!
  const classes = logits.shape.at(-1)!
  const { value, grad } = tf.valueAndGrad(x =>
    crossEntropy(tf.reshape(x, [-1, classes]), tf.reshape(batch.targets!, [-1])),
  )(logits)
  const gradients = new Map<string, tf.Tensor>()
  let output = grad
  for (const [i, part] of [...model.parts!.entries()].reverse()) {
    const read = readBy(part, parameters)
    const names = Object.keys(read)
    const first = i === 0 // tokens have no gradient
    const found = tf.grads((...values) => {
      const own = Object.fromEntries(names.map((name, at) => [name, values[at]!]))
      return part.run(own, first ? inputs[0]! : values.at(-1)!)
    })([...Object.values(read), ...(first ? [] : [inputs[i]!])], output)
    for (const [at, name] of names.entries()) {
      const former = gradients.get(name)
      gradients.set(name, former ? tf.add(former, found[at]!) : found[at]!)
    }
    output = found.at(-1)!
  }
  return { loss: value, gradients }
}

function readBy({ parameters, borrowed = [] }: ModelPart, all: NamedTensors): NamedTensors {
  return Object.fromEntries([...parameters.map(({ name }) => name), ...borrowed].map(name => [name, all[name]!]))
}

function tensorOf({ shape, dtype }: { shape: readonly number[]; dtype: 'int32' | 'float32' }, draw: () => number) {
  return tf.tensor(Array.from({ length: tf.util.sizeFromShape([...shape]) }, draw), [...shape], dtype)
}
