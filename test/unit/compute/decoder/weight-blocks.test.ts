import test from 'ava'
import { BLOCK, quantize } from '../../../../src/compute/decoder/weight-blocks.ts'
import { random } from '../../../../src/core/math/random.ts'

const shape = { inputs: 2 * BLOCK + 5, outputs: 3, transposed: true }
const noise = random('weights')
const values = Float32Array.from({ length: shape.inputs * shape.outputs }, () => noise.normal())

for (const bits of [4, 8] as const) {
  /** What ONNX Runtime computes from the codes. */
  const restored = (given: Float32Array) => {
    const { codes, scales } = quantize(given, shape, bits)
    return given.map((_, i) => {
      const [output, input] = [Math.floor(i / shape.inputs), i % shape.inputs]
      const block = output * Math.ceil(shape.inputs / BLOCK) + Math.floor(input / BLOCK)
      const at = block * BLOCK + (input % BLOCK)
      const code = bits === 8 ? codes[at]! : (codes[at >> 1]! >> (4 * (at & 1))) & 15
      return (code - 2 ** (bits - 1)) * scales[block]!
    })
  }

  test(`${bits} bits: each value is off by half a step at most, and codes are restored unchanged`, t => {
    const rounded = restored(values)
    for (const [i, value] of values.entries()) {
      const row = Math.floor(i / shape.inputs) * shape.inputs
      const first = row + Math.floor((i - row) / BLOCK) * BLOCK
      const block = values.subarray(first, Math.min(first + BLOCK, row + shape.inputs))
      const step = Math.max(...block.map(Math.abs)) / (bits === 8 ? 127 : 8)
      // The extreme on the other side of a block of 4 bits has no code of its own.
      t.true(Math.abs(value - rounded[i]!) <= step * (bits === 8 ? 0.501 : 1.001), `${i}: ${value} ${rounded[i]}`)
    }
    t.deepEqual(restored(rounded), rounded)
  })

  test(`${bits} bits: a matrix is read in both orders, and zeros stay zeros`, t => {
    const other = new Float32Array(values.length)
    for (const [i, value] of values.entries())
      other[(i % shape.inputs) * shape.outputs + Math.floor(i / shape.inputs)] = value
    t.deepEqual(quantize(other, { ...shape, transposed: false }, bits), quantize(values, shape, bits))
    t.true(restored(new Float32Array(values.length)).every(value => value === 0))
  })
}

test('of two largest magnitudes, the first decides the sign of a scale of 4 bits, as in llama.cpp', t => {
  const blocks = new Float32Array(2 * BLOCK)
  blocks.set([1, -4, 4])
  blocks.set([4, -4], 2 * BLOCK - 2)
  t.deepEqual([...quantize(blocks, { inputs: blocks.length, outputs: 1, transposed: true }, 4).scales], [0.5, -0.5])
})
