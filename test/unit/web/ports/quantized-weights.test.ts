import test from 'ava'
import { ModelSession } from '../../../../src/compute/engine/model-session.ts'
import { ModelWriter } from '../../../../src/compute/engine/onnx/model-writer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { QuantizedWeights } from '../../../../src/web/ports/quantized-weights.ts'

const [inputs, outputs, rows] = [64, 48, 3]

for (const transposed of [true, false]) {
  test(`a product with a page's integer weights is within 2% of the exact one, also beside a much larger row${transposed ? ', transposed' : ''}`, async t => {
    const stream = random('weights')
    const layout = layoutParameters([
      { name: 'w', part: 'w', shape: transposed ? [outputs, inputs] : [inputs, outputs] },
    ])
    const parameters = sharedFloats(layout.length)
    for (const i of parameters.keys()) parameters[i] = stream.normal()
    const x = Float32Array.from({ length: rows * inputs }, (_, i) => stream.normal() * (i < inputs ? 1000 : 1))
    const writer = new ModelWriter()
    const matrix = { tensors: ['w'], inputs, outputs, transposed } as const
    const weights = new QuantizedWeights({ layout, parameters }, 8)
    writer.addMany('Identity', [weights.multiply(writer, writer.input('x', 'float32', [rows, inputs]), matrix)], ['y'])
    writer.output('y', [rows, outputs])
    const session = await ModelSession.open(writer.bytes(), 1)
    const y = new Float32Array(rows * outputs)
    await session.run(
      session.place([['x', { values: x, shape: [rows, inputs] }]]),
      session.place([['y', { values: y, shape: [rows, outputs] }]]),
    )
    await session.release()
    for (let row = 0; row < rows; row++) {
      let [error, size] = [0, 0]
      for (let output = 0; output < outputs; output++) {
        let exact = 0
        for (let i = 0; i < inputs; i++)
          exact += x[row * inputs + i]! * parameters[transposed ? output * inputs + i : i * outputs + output]!
        error += (y[row * outputs + output]! - exact) ** 2
        size += exact ** 2
      }
      t.true(Math.sqrt(error / size) < 0.02, `${Math.sqrt(error / size)}`)
    }
  })
}
