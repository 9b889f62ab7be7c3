import test from 'ava'
import { createArena, simdFor } from '../../src/core/vectors/arena.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { sameBits, vectorSuite } from './vector.ts'

const arena = createArena()

test('only vectors of an arena use the WebAssembly loops', t => {
  t.truthy(simdFor(4, arena.floats(4), arena.floats(4)))
  t.is(simdFor(4, arena.floats(4), sharedFloats(4)), undefined)
  t.is(simdFor(4, arena.floats(4), createArena().floats(4)), undefined)
})

vectorSuite('plain', sharedFloats)
vectorSuite('arena', length => arena.floats(length))
sameBits('arena and plain', length => arena.floats(length), sharedFloats)
