import * as tf from '@tensorflow/tfjs-core'
import test from 'ava'
import { clipExamples } from '../../../../../src/compute/engine/examples/clip-examples.ts'
import { gradientName } from '../../../../../src/compute/engine/signature.ts'
import { traceTraining } from '../../../../../src/compute/engine/training-graph.ts'
import { classifier } from '../../../../../src/compute/models/classifier.ts'
import { gpt } from '../../../../../src/compute/models/gpt.ts'
import { zeros } from '../../../../../src/compute/models/initialize.ts'
import { mlp } from '../../../../../src/compute/models/mlp.ts'
import type { Model } from '../../../../../src/compute/models/model.ts'
import { layoutModel } from '../../../../../src/core/model/shard-layout.ts'
import { createArena } from '../../../../../src/core/vectors/arena.ts'

async function clipped(model: Model, examples: number) {
  const layout = layoutModel(model.parameters, 1)
  const arena = createArena()
  const memory = { layout, parameters: arena.floats(layout.length), gradients: arena.floats(layout.length) }
  const graph = await traceTraining(model, examples, memory, 'float32')
  const gradients = layout.tensors.map(({ name }) => gradientName(name))
  return clipExamples(graph, { gradients, examples, clip: 1 })
}

/** A linear layer after a function of the whole batch. */
const linearAfter = (first: (x: tf.Tensor) => tf.Tensor) =>
  classifier({
    parts: [
      {
        name: 'layer',
        parameters: [{ name: 'weight', shape: [6, 3], initialize: zeros }],
        input: { shape: [6], dtype: 'float32' },
        run: (parameters, x) => tf.matMul(first(x), parameters.weight!),
      },
    ],
    targets: [],
  })

const apart: Readonly<Record<string, Model>> = {
  'a gpt': gpt({ layers: 1, width: 16, heads: 2, context: 8, vocabulary: 50 }),
  'an mlp': mlp({ inputs: 12, hidden: [8], classes: 5 }),
  'features scaled by their mean over the example': linearAfter(x => tf.div(x, tf.mean(x, 1, true))),
}

for (const [name, model] of Object.entries(apart)) {
  test(`${name}: the gradients of several examples are computed together`, async t => {
    t.truthy(await clipped(model, 3))
  })
}

const together: Readonly<Record<string, (x: tf.Tensor) => tf.Tensor>> = {
  'features scaled by their mean over the batch': x => tf.div(x, tf.mean(x, 0, true)),
  'each example beside the next one': x => tf.add(x, tf.reverse(x, 0)),
  'products of examples': x => tf.matMul(tf.matMul(x, x, false, true), x),
  'a running sum over the batch': x => tf.cumsum(x, 0),
}

for (const [name, first] of Object.entries(together)) {
  test(`${name}: the examples depend on each other, so that each is computed alone`, async t => {
    t.is(await clipped(linearAfter(first), 3), undefined)
    t.truthy(await clipped(linearAfter(first), 1))
  })
}
