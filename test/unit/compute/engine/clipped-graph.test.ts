import test from 'ava'
import { compileClipped } from '../../../../src/compute/engine/clipped-graph.ts'
import type { Batch, TrainingMemory } from '../../../../src/compute/engine/engine.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { mlp } from '../../../../src/compute/models/mlp.ts'
import type { Model } from '../../../../src/compute/models/model.ts'
import { initialParameters } from '../../../../src/compute/trainer/assemble-trainer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutModel } from '../../../../src/core/model/shard-layout.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { addScaled, sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { relativeError } from '../../../support/relative-error.ts'

const EXAMPLES = 7
const models: Readonly<Record<string, Model>> = {
  gpt: gpt({ layers: 2, width: 16, heads: 2, context: 8, vocabulary: 50 }),
  mlp: mlp({ inputs: 12, hidden: [8], classes: 5 }),
}

function memoryOf(model: Model): TrainingMemory {
  const arena = createArena()
  const layout = layoutModel(model.parameters, 1)
  const parameters = initialParameters(model, layout, 3, arena)
  // Large enough for gradients of different norms.
  for (const i of parameters.keys()) parameters[i] = 3 * parameters[i]! + 0.01
  return { layout, parameters, gradients: arena.floats(layout.length) }
}

function batchOf(model: Model, examples: number, most: number): Batch {
  const stream = random('examples')
  return Object.fromEntries(
    model.inputs(examples).map(({ name, shape, dtype }) => {
      const length = shape.reduce((product, size) => product * size, 1)
      const values = Array.from({ length }, () => (dtype === 'int32' ? stream.integer(most) : stream.normal()))
      return [name, dtype === 'int32' ? Int32Array.from(values) : Float32Array.from(values)]
    }),
  )
}

for (const [name, model] of Object.entries(models)) {
  test(`${name}: the gradient is the sum of the examples' gradients, each clipped, however many are computed together`, async t => {
    const memory = memoryOf(model)
    const batch = batchOf(model, EXAMPLES, 5)
    const engine = onnxEngine()
    const one = await engine.compileTraining(model, 1, memory)
    const gradients: Float32Array[] = []
    for (let i = 0; i < EXAMPLES; i++) {
      const example = Object.entries(batch).map(([key, values]) => {
        const size = values.length / EXAMPLES
        return [key, values.slice(i * size, (i + 1) * size)]
      })
      await one.lossAndGradients(Object.fromEntries(example))
      gradients.push(memory.gradients.slice())
    }
    const norms = gradients.map(each => Math.sqrt(sumOfSquares(each)))
    const clip = norms.toSorted((a, b) => a - b)[3]! // some are clipped, some are not
    const expected = new Float32Array(memory.layout.length)
    for (const [i, each] of gradients.entries()) addScaled(expected, each, Math.min(1, clip / norms[i]!))
    for (const together of [1, 3, 9]) {
      const graph = await compileClipped(engine, model, memory, { batchSize: EXAMPLES, together, clip })
      await graph.lossAndGradients(batch)
      t.true(relativeError(memory.gradients, expected) < 1e-5, `${together} together`)
      await graph.release()
    }
    await one.release()
  })
}
