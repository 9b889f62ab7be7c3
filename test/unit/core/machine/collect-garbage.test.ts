import { setImmediate as nextTurn } from 'node:timers/promises'
import { cachedDataVersionTag } from 'node:v8'
import test from 'ava'
import { collectGarbage } from '../../../../src/core/machine/collect-garbage.ts'

test('garbage is freed, and cached code stays valid for the modules and threads that load later', async t => {
  const [tag, garbage] = [cachedDataVersionTag(), new WeakRef({})]
  await nextTurn() // a new WeakRef keeps its target until then
  collectGarbage()
  t.is(garbage.deref(), undefined)
  t.is(cachedDataVersionTag(), tag)
})
