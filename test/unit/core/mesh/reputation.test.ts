import test from 'ava'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const PEERS = ['a', 'b', 'c', 'd']

function peers() {
  const clock = virtualClock(0)
  return { clock, reputation: new Reputation(clock) }
}

test('all peers are as good as any other until one fails', t => {
  const { reputation } = peers()
  t.is(reputation.best(PEERS), PEERS)
  reputation.delivered('a')
  t.is(reputation.best(PEERS), PEERS)
  t.deepEqual(reputation.best([]), [])
})

test('a peer that failed rests, twice as long each time, until it delivers', async t => {
  const { clock, reputation } = peers()
  for (const ms of [5000, 10_000, 20_000]) {
    reputation.failed('a', 0)
    await clock.advance(ms - 1)
    t.deepEqual(reputation.best(PEERS), ['b', 'c', 'd'])
    await clock.advance(1)
    t.deepEqual(reputation.best(PEERS), PEERS)
  }
  reputation.delivered('a')
  reputation.failed('a', 0)
  await clock.advance(5000)
  t.false(reputation.isResting('a'))
})

test('a peer that failed is picked if there is no other', t => {
  const { reputation } = peers()
  reputation.failed('a', 1000)
  t.deepEqual(reputation.best(['a']), ['a'])
})

test('peers that have proven nothing cost a twentieth of the time while there are others', async t => {
  const { clock, reputation } = peers()
  reputation.delivered('a')
  reputation.failed('b', 2000)
  t.deepEqual(reputation.best(PEERS), ['a'])
  t.deepEqual(reputation.best(['c', 'd']), ['c', 'd'])
  await clock.advance(39_999)
  t.deepEqual(reputation.best(PEERS), ['a'])
  await clock.advance(1)
  t.deepEqual(reputation.best(PEERS), PEERS)
})

test('the wait for a silent peer costs a twentieth of the time, too, where something else ended it', async t => {
  const { clock, reputation } = peers()
  reputation.delivered('a')
  reputation.answered('a', 400)
  reputation.waited('a', 1000)
  reputation.waited('b', 700) // others took as long before they answered
  t.is(reputation.best(PEERS), PEERS)
  reputation.waited('b', 1000)
  t.deepEqual(reputation.best(PEERS), ['a'])
  t.false(reputation.isResting('b'))
  t.true(reputation.deserves('b')) // whoever asks is not silent
  await clock.advance(20_000)
  t.is(reputation.best(PEERS), PEERS)
})

test('an offer may be withdrawn now and then, but not three times in a row', async t => {
  const { clock, reputation } = peers()
  reputation.withdrew('a', 100)
  t.false(reputation.deserves('a'))
  await clock.advance(2000)
  t.true(reputation.deserves('a'))
  reputation.delivered('a')
  for (const isProven of [true, true, false]) {
    reputation.withdrew('a', 100)
    t.is(reputation.isProven('a'), isProven)
  }
})

test('one that delivered once and then fails has proven nothing; one that always delivered may fail a few times', t => {
  const { reputation } = peers()
  reputation.delivered('a')
  for (let i = 0; i < 20; i++) reputation.delivered('b')
  for (const [failures, proven] of [
    [1, true],
    [2, true],
    [3, true],
    [4, true],
    [5, false],
  ] as const) {
    for (const peer of ['a', 'b']) reputation.failed(peer, 0)
    t.false(reputation.isProven('a'))
    t.is(reputation.isProven('b'), proven, `after ${failures} failures`)
  }
})

test('waits in proportion to the slowest answers, and longer for one that was too late', t => {
  const { reputation } = peers()
  t.is(reputation.patience('a'), 2000)
  reputation.answered('b', 500)
  t.is(reputation.patience('a'), 4000)
  reputation.failed('a', 4000)
  t.is(reputation.patience('a'), 8000)
  for (let i = 0; i < 16; i++) reputation.answered('b', 10)
  t.is(reputation.patience('b'), 2000)
})

test('an answer ends the rest of a peer, unless it failed after it was asked', async t => {
  const { clock, reputation } = peers()
  await clock.advance(1000)
  for (const [ms, rests] of [
    [500, true],
    [0, false],
  ] as const) {
    reputation.failed('a', 0)
    await clock.advance(100)
    reputation.answered('a', ms)
    t.is(reputation.isResting('a'), rests)
  }
})

test('remembers a bounded number of peers, the latest', t => {
  const { reputation } = peers()
  const many = Array.from({ length: 10_000 }, (_, i) => `peer-${i}`)
  for (const peer of many) reputation.failed(peer, 0)
  const best = reputation.best(many)
  t.false(best.includes('peer-9999'))
  t.true(best.length > 5000)
})

test('a peer that wasted time is refused for twenty times as long, whether or not there are others', async t => {
  const { clock, reputation } = peers()
  reputation.wasted('a', 3000)
  t.false(reputation.deserves('a'))
  t.true(reputation.deserves('b'))
  reputation.delivered('c')
  t.false(reputation.deserves('b'))
  reputation.vouched('c', ['b'])
  t.true(reputation.deserves('b'))
  await clock.advance(60_000)
  t.true(reputation.deserves('a'))
})

test('only a proven peer can vouch for others', t => {
  const { reputation } = peers()
  reputation.delivered('a')
  reputation.failed('d', 2000)
  reputation.vouched('d', ['c'])
  t.deepEqual(reputation.best(PEERS), ['a'])
  reputation.vouched('a', ['b'])
  t.deepEqual(reputation.best(PEERS), ['a', 'b'])
})
