import test from 'ava'
import { SwarmTokens } from '../../../../src/peer/member/swarm-tokens.ts'

test('counts only grow, and each peer counts once', t => {
  const others = new SwarmTokens('me')
  for (const [peer, tokens] of [
    ['a', 100],
    ['b', 50],
    ['a', 80],
    ['a', 120],
    ['me', 999],
  ] as const) {
    others.receive(peer, tokens, 1000)
  }
  t.is(others.total, 170)
  t.deepEqual(others.counts(), { a: 120, b: 50 })
  others.adopt({ a: 100, c: 30, me: 7 })
  t.is(others.total, 200)
  t.deepEqual(others.counts(1), { a: 120 })
})

test('peers that have trained on nothing make no others implausible', t => {
  const others = new SwarmTokens('me')
  for (const visitor of ['a', 'b', 'c']) others.receive(visitor, 0, 512)
  others.receive('worker', 600, 512)
  t.is(others.total, 600)
})

test('a peer that claims far more than the others counts like one of them', t => {
  const others = new SwarmTokens('me')
  others.adopt({ veteran: 5_000_000 })
  for (const peer of ['a', 'b']) others.receive(peer, 500, 512)
  for (const peer of ['veteran', 'newcomer']) others.receive(peer, 1e15, 512)
  t.deepEqual(others.counts(), { veteran: 5_000_512, newcomer: 512, a: 500, b: 500 })
})

test('a machine that is ten times faster counts fully, and one that claims little, or less than before, changes nothing', t => {
  const others = new SwarmTokens('me')
  for (const peer of ['a', 'b']) others.receive(peer, 500, 512)
  others.receive('fast', 5000, 512)
  others.receive('fast', 10, 512)
  others.receive('slow', 0, 512)
  t.is(others.total, 6000)
})

test('counts of a peer that sent the parameters are believed as far as the steps of the swarm allow', t => {
  const others = new SwarmTokens('me')
  others.adopt({ a: 900, liar: 1e15 }, 1000)
  t.deepEqual(others.counts(), { a: 900, liar: 1000 })
})

test('a bounded number of peers counts', t => {
  const others = new SwarmTokens('me')
  for (let i = 0; i < 10_000; i++) others.receive(`identity ${i}`, 100, 512)
  t.true(Object.keys(others.counts()).length <= 4096)
})
