import test from 'ava'
import * as z from 'zod'
import { randomId } from '../../../../src/core/math/random.ts'

test('a random id is a UUID, as the messages between peers require', t => {
  const ids = Array.from({ length: 1000 }, randomId)
  for (const id of ids) t.true(z.uuid().safeParse(id).success, id)
  t.is(new Set(ids).size, ids.length)
})
