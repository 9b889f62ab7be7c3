import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { DisturbedLinks } from '../../../../src/network/simulation/disturbed-links.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'

function disturbed(): { links: DisturbedLinks; after(ms: number): void } {
  let now = 0
  const links = createLinks({ kind: 'uniform', latency: 20 }, ['a', 'b', 'c'], random(0))
  return {
    links: new DisturbedLinks({ now: () => now }, links),
    after: ms => {
      now += ms
    },
  }
}

test('a link is held in one direction, until its time is over', t => {
  const { links, after } = disturbed()
  links.hold('a', 'b', 1000)
  after(400)
  t.deepEqual([links.latency('a', 'b'), links.latency('b', 'a'), links.latency('a', 'c')], [620, 20, 20])
  after(600)
  t.is(links.latency('a', 'b'), 20)
})

test('a paused peer neither sends nor hears', t => {
  const { links, after } = disturbed()
  links.pause('a', 1000)
  t.deepEqual([links.latency('a', 'b'), links.latency('b', 'a'), links.latency('b', 'c')], [1020, 1020, 20])
  t.is(links.pausedFor('a'), 1000)
  after(1000)
  t.is(links.pausedFor('a'), 0)
})

test('all links of a peer are slow for a while', t => {
  const { links, after } = disturbed()
  links.slow('a', { latency: 150, limit: 250 }, 1000)
  t.deepEqual([links.latency('b', 'a'), links.limit('a', 'b'), links.latency('b', 'c')], [170, 250, 20])
  after(1000)
  t.deepEqual([links.latency('b', 'a'), links.limit('a', 'b')], [20, Infinity])
})
