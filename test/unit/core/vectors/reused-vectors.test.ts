import test from 'ava'
import { type ParameterHost, sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { reusedVectors } from '../../../../src/core/vectors/reused-vectors.ts'

test('the next user gets the vectors of the last one, empty, and only once that has ended', t => {
  let allocated = 0
  const host: ParameterHost = {
    allocate: length => {
      allocated += 1
      return sharedFloats(length)
    },
    snapshot: async () => ({ step: 0 }),
    apply: async () => ({ step: 0 }),
  }
  const first = reusedVectors(host)
  const vector = first.parameters.allocate(3).fill(7)
  reusedVectors(host).parameters.allocate(3)
  t.is(allocated, 2)
  first.release()
  const next = reusedVectors(host).parameters
  t.is(next.allocate(3), vector)
  t.deepEqual([...vector], [0, 0, 0])
  next.allocate(3)
  next.allocate(4)
  t.is(allocated, 4)
})
