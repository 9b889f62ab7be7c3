import test from 'ava'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { fingerprint } from '../../../../src/exchange/rounds/fingerprint.ts'

const LENGTHS = [8, 9, 48, 53]

const counted = (length: number) => Float32Array.from({ length }, (_, i) => i + 1)

test('a fingerprint differs if any value does, or the signs of two do', t => {
  for (const length of LENGTHS) {
    const values = counted(length)
    const changed = Array.from(values, (_, i) => values.with(i, 0.5))
    const flipped = Array.from(values).flatMap((_, i) =>
      Array.from({ length: i }, (_, k) => values.with(i, -values[i]!).with(k, -values[k]!)),
    )
    const all = [values, ...changed, ...flipped].map(fingerprint)
    t.is(new Set(all).size, all.length)
    t.true(all.every(Number.isSafeInteger))
  }
})

test('peers with and without SIMD have the same fingerprint for the same values', t => {
  const arena = createArena()
  for (const length of [0, ...LENGTHS]) {
    const values = arena.floats(length + 1).subarray(1)
    values.set(counted(length))
    t.is(fingerprint(values), fingerprint(counted(length)))
  }
})
