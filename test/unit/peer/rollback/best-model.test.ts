import test from 'ava'
import { BestModel } from '../../../../src/peer/rollback/best-model.ts'

const at = (step: number, losses: Record<string, number>) =>
  Object.entries(losses).map(([peer, loss]) => ({ peer, step, loss, weight: 1 }))

function keeping(losses: Record<string, number>, gone = '') {
  const best = new BestModel('a', peer => !gone.includes(peer))
  best.kept = { step: 10, losses: best.update(at(10, losses))! }
  return best
}

test("all sites' validation decides, not the own alone", t => {
  const best = keeping({ a: 1, b: 1 })
  t.is(best.update([...at(20, { a: 0.5 }), ...at(10, { b: 1 })]), undefined)
  t.is(best.update(at(20, { a: 0.5, b: 2 })), undefined)
  t.is(best.stepIfBetter(at(20, { a: 0.5, b: 2 })), 10)
  t.deepEqual(best.update(at(30, { a: 1.1, b: 0.5 })), { a: 1.1, b: 0.5 })
})

test('a model that improved until the end is not called worse for its final mean', t => {
  t.is(keeping({ a: 1, b: 1 }).stepIfBetter(at(20, { a: 1.5, b: 1.5 })), undefined)
})

test('a site that seldom validates delays the decision by one validation at most', t => {
  const best = keeping({ a: 1, b: 1 })
  best.update([...at(20, { a: 0.5 }), ...at(10, { b: 1 })])
  t.deepEqual(best.update([...at(30, { a: 0.4 }), ...at(10, { b: 1 })]), { a: 0.4, b: 1 })
})

test('a site by itself replaces the common model only if the others have left for good', t => {
  t.is(keeping({ a: 1, b: 1, c: 1 }).update(at(20, { a: 0.1 })), undefined)
  t.deepEqual(keeping({ a: 1, b: 1, c: 1 }, 'bc').update(at(20, { a: 0.1 })), { a: 0.1 })
})

test('a site with hard data changes nothing by coming or going, and counts once it improves', t => {
  t.is(keeping({ a: 1, b: 1, c: 9 }).update(at(20, { a: 2, b: 2 })), undefined)
  const best = keeping({ a: 1, b: 1 })
  t.is(best.update(at(20, { a: 1, b: 1, c: 9 })), undefined)
  t.truthy(best.update(at(30, { a: 1.2, b: 1.2, c: 3 })))
})
