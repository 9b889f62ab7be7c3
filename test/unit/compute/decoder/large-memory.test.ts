import test from 'ava'
import { defaultContext } from '../../../../src/compute/decoder/network.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { pack, unpack } from '../../../../src/core/threads/thread-values.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'

// Zeros that are never written take no physical memory.

test('weights beyond 4 GiB reach a thread whole', t => {
  const layout = layoutParameters([{ name: 'weight', part: 'head', shape: [2 ** 30 + 5] }])
  const parameters = sharedFloats(layout.length).fill(7, -1)
  const { packed } = pack([{ memory: { layout, parameters } }], undefined)
  const [{ memory }] = unpack(structuredClone(packed), undefined) as [{ memory: { parameters: Float32Array } }]
  t.is(memory.parameters.at(-1), 7)
})

test('weights of 2 GiB have the hash that sha256sum gives', t => {
  t.is(sha256Of(new Uint8Array(2 ** 31)), 'a7c744c13cc101ed66c29f672f92455547889cc586ce6d44fe76ae824958ea51')
})

test('the default context halves until its KV cache fits', t => {
  const network = networkOf({ kind: 'gpt', layers: 2, width: 64, heads: 2, context: 40_960 }, 10)! // 1 KiB a token
  t.deepEqual(
    [Infinity, 2 ** 25, 0].map(bytes => defaultContext(network, bytes)),
    [40_960, 20_480, 4096],
  )
})
