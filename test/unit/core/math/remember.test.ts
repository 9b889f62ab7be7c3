import test from 'ava'
import { remember } from '../../../../src/core/math/remember.ts'

test('of too many entries, the one that was set longest ago is forgotten', t => {
  const entries = new Map<string, number>()
  for (const [value, key] of ['a', 'b', 'a', 'c'].entries()) remember(entries, key, value, 2)
  t.deepEqual(
    [...entries],
    [
      ['a', 2],
      ['c', 3],
    ],
  )
})
