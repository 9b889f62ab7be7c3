import test from 'ava'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'

test('a model has a cache of keys and values only where its heads are of a size that ONNX Runtime takes', t => {
  const sizes = { layers: 1, heads: 2, context: 16 }
  const hasNetwork = (model: object) => networkOf(createModel.settings.parse({ ...sizes, ...model }), 256) !== undefined
  t.deepEqual(
    [8, 16, 32].map(width => hasNetwork({ kind: 'gpt', width })),
    [false, true, true],
  )
  t.deepEqual(
    [8, 16, 32].map(width => hasNetwork({ kind: 'llama', width })),
    [false, false, true],
  )
})
