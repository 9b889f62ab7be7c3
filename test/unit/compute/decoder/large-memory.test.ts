import test from 'ava'
import { withWholeMemory } from '../../../../src/compute/decoder/thread.ts'
import { layoutParameters } from '../../../../src/core/layout.ts'
import { sharedFloats } from '../../../../src/core/parameters.ts'
import { sha256Of } from '../../../../src/core/sha256.ts'

// Zeros that are never written take no physical memory.

test('weights beyond 4 GiB reach a thread whole', t => {
  const layout = layoutParameters([{ name: 'weight', part: 'head', shape: [2 ** 30 + 5] }])
  const parameters = sharedFloats(layout.length).fill(7, -1)
  t.is(withWholeMemory(structuredClone({ memory: { layout, parameters } })).memory.parameters.at(-1), 7)
})

test('weights of 2 GiB have the hash that sha256sum gives', t => {
  t.is(sha256Of(new Uint8Array(2 ** 31)), 'a7c744c13cc101ed66c29f672f92455547889cc586ce6d44fe76ae824958ea51')
})
