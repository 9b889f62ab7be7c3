import test from 'ava'
import { BestModel } from '../../../../../src/peer/recovery/rollback/best-model.ts'

const scored = (losses: Record<string, number>) =>
  Object.entries(losses).map(([peer, loss]) => ({ peer, loss, weight: 1, before: 5 }))

function keeping(losses: Record<string, number>, gone = '') {
  const best = new BestModel({ self: 'a', isNeeded: peer => !gone.includes(peer) })
  best.current = { step: 10, ...best.judge(scored(losses))! }
  return best
}

test("all sites' scores decide, not the own alone", t => {
  const best = keeping({ a: 1, b: 1 })
  t.is(best.judge(scored({ a: 0.5, b: 2 })), undefined)
  t.is(best.stepIfBetter(scored({ a: 0.5, b: 2 })), 10)
  t.is(best.stepIfBetter(scored({ a: 1, b: 1.1 })), undefined)
  t.deepEqual(best.judge(scored({ a: 1.1, b: 0.5 }))?.losses, { a: 1.1, b: 0.5 })
})

test('a site by itself replaces the common model only if the others have left for good', t => {
  t.is(keeping({ a: 1, b: 1, c: 1 }).judge(scored({ a: 0.1 })), undefined)
  t.deepEqual(keeping({ a: 1, b: 1, c: 1 }, 'bc').judge(scored({ a: 0.1 }))?.losses, { a: 0.1 })
})

test('a site with hard data changes nothing by going, and no loss is claimed for it', t => {
  const best = keeping({ a: 1, b: 1, c: 4 })
  t.is(best.judge(scored({ a: 1.5, b: 1.5 })), undefined)
  t.deepEqual(best.judge(scored({ a: 0.5, b: 1 })), { losses: { a: 0.5, b: 1 }, presumed: { c: 4 } })
})

test("a founder's model loses to one that has learned a newcomer's data too", t => {
  t.is(keeping({ a: 0.1 }).judge(scored({ a: 0.3, b: 5 })), undefined)
  t.truthy(keeping({ a: 0.1 }).judge(scored({ a: 0.3, b: 0.3 })))
})

test("another site's claim does not replace the best model by one that is useless here", t => {
  t.is(keeping({ a: 1, b: 1 }).judge(scored({ a: 6, b: -100 })), undefined)
})
