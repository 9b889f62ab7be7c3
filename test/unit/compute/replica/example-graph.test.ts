import * as tf from '@tensorflow/tfjs-core'
import test from 'ava'
import * as fc from 'fast-check'
import { type Example, joinSequences } from '../../../../src/compute/data/examples/example.ts'
import { exampleBatch } from '../../../../src/compute/data/examples/example-batch.ts'
import { packExamples, packShapes } from '../../../../src/compute/data/examples/pack-examples.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { crossEntropy } from '../../../../src/compute/models/layers.ts'
import type { Model, SequenceModel } from '../../../../src/compute/models/model.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { compileGraph } from '../../../../src/compute/replica/compile-graph.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { relativeError } from '../../../support/relative-error.ts'

const stream = random('examples')
/** All begin with the same five tokens. */
const exampleOf = (length: number, answer: number): Example => ({
  tokens: Array.from({ length }, (_, i) => (i < 5 ? i : stream.integer(20))),
  trained: Array.from({ length }, (_, i) => i >= length - answer),
})
const answers = [1, 30, 4, 2]
const examples = [9, 70, 60, 20].map((length, i) => exampleOf(length, answers[i]!))
const lengths = { mean: 40, longest: 69, mostTrained: 30, trainedShare: 0.2 }

for (const kind of ['gpt', 'llama'] as const) {
  test.serial(
    `${kind}: packed examples give the token-weighted, or clipped, sum of each one's own gradient`,
    async t => {
      const model = (await createModel({ kind, layers: 2, width: 16, heads: 2, context: 70 })({
        data: { kind: 'text', vocabulary: 20 },
        seed: 0,
        file: '',
      })) as SequenceModel
      const layout = layoutParameters(model.parameters)
      const memory = { layout, parameters: sharedFloats(layout.length), gradients: sharedFloats(layout.length) }
      memory.parameters.set(memory.parameters.map(() => 0.3 * stream.normal()))
      const expected = { loss: 0, mean: new Float32Array(layout.length), clipped: new Float32Array(layout.length) }
      for (const [i, { tokens }] of examples.entries()) {
        const [time, answer] = [tokens.length - 1, answers[i]!]
        const loss: Model['loss'] = (p, { inputs, targets }) =>
          crossEntropy(
            tf.slice(tf.reshape(model.logits(p, inputs!), [time, 20]), [time - answer, 0], [answer, 20]),
            targets!,
          )
        const inputs: Model['inputs'] = () => [
          { name: 'inputs', shape: [1, time], dtype: 'int32' },
          { name: 'targets', shape: [answer], dtype: 'int32' },
        ]
        const plain = await onnxEngine().compileTraining(
          { ...model, inputs, loss, evaluate: (...given) => ({ loss: loss(...given) }) },
          1,
          memory,
        )
        expected.loss +=
          (answer / 37) *
          (await plain.lossAndGradients({
            inputs: Int32Array.from(tokens.slice(0, -1)),
            targets: Int32Array.from(tokens.slice(-answer)),
          }))
        const norm = Math.hypot(...memory.gradients)
        for (const [at, value] of memory.gradients.entries()) {
          expected.mean[at]! += (answer / 37) * value
          expected.clipped[at]! += Math.min(1, 0.5 / norm) * value
        }
      }
      const batch = exampleBatch(examples)
      const packing = { lengths, sample: batch, scratch: sharedFloats(layout.length) }
      for (const way of [{}, { microBatches: 2, threads: 2 }, { clip: 0.5 }, { backend: 'javascript' as const }]) {
        const graph = await compileGraph(model, memory, {
          backend: 'cpu',
          batchSize: 4,
          microBatches: 1,
          packing,
          ...way,
        })
        for (const loss of [await graph.lossAndGradients(batch), (await graph.evaluate(batch)).loss])
          t.true(Math.abs(loss - expected.loss) < 1e-5)
        t.true(relativeError(memory.gradients, way.clip ? expected.clipped : expected.mean) < 1e-4, JSON.stringify(way))
        await graph.release()
      }

      // The sequences of one conversation get one gradient, which is clipped once.
      const graph = await compileGraph(model, memory, {
        backend: 'cpu',
        batchSize: 4,
        microBatches: 1,
        packing,
        clip: 1e-3,
      })
      t.true(Math.abs((await graph.lossAndGradients(exampleBatch([joinSequences(examples)]))) - expected.loss) < 1e-5)
      const scale = 1e-3 / Math.hypot(...expected.mean)
      t.true(
        relativeError(
          memory.gradients,
          expected.mean.map(value => scale * value),
        ) < 1e-4,
      )
      await graph.release()
    },
  )
}

test('short examples get a short row although the data has long ones, and share their prefix', t => {
  const packs = packExamples(
    [1, 2, 3, 4].map(() => exampleOf(20, 2)),
    packShapes({ ...lengths, longest: 1024, trainedShare: 0.1 }),
  )
  t.deepEqual(
    packs.map(({ shape }) => shape),
    [{ tokens: 64, targets: 24 }],
  )
})

test('examples of any lengths fit some shape, with each target once', t => {
  const sizes = fc.array(fc.tuple(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: 200 })), {
    minLength: 1,
    maxLength: 6,
  })
  const property = fc.property(sizes, fc.constantFrom(0.01, 0.2, 0.9), (pairs, trainedShare) => {
    const some = pairs.map(([prompt, answer]) => exampleOf(prompt + answer, answer))
    const shapes = packShapes({
      mean: 1,
      longest: Math.max(...pairs.map(([a, b]) => a + b - 1)),
      mostTrained: Math.max(...pairs.map(([, b]) => b)),
      trainedShare,
    })
    const found = packExamples(some, shapes).flatMap(({ batch: { rows, inputs, positions, targets }, trained }) =>
      Array.from(rows!.slice(0, trained), (row, i) => `${positions![row]} ${inputs![row]} ${targets![i]}`),
    )
    const expected = some.flatMap(({ tokens, trained }) =>
      tokens.flatMap((token, i) => (trained[i] ? `${i - 1} ${tokens[i - 1]} ${token}` : [])),
    )
    t.is(found.sort().join(), expected.sort().join())
  })
  fc.assert(property, { seed: 5, endOnFailure: true })
})
