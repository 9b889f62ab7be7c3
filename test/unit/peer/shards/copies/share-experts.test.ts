import test from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import { type ExpertTrainer, shareExperts } from '../../../../../src/peer/shards/copies/share-experts.ts'

const TIMEOUT = 10
const peers = (experts: Readonly<Record<string, string>>): ExpertTrainer[] =>
  Object.entries(experts).map(([peer, names]) => ({ peer, experts: names.split(' ').filter(Boolean) }))

/** What the first peer of a list should train. */
function next(all: readonly ExpertTrainer[], changes: Partial<Parameters<typeof shareExperts>[2]> = {}) {
  const [own, ...others] = all
  return shareExperts(own!, others, { orphans: [], timeout: TIMEOUT, pinned: [], ...changes }).join(' ')
}

test('an expert that nobody trains is taken on by the peer with the fewest, and later by the next ones', t => {
  const [a, b, c] = peers({ a: 'x', b: 'y', c: 'z w' }) as [ExpertTrainer, ExpertTrainer, ExpertTrainer]
  const orphaned = (silence: number) => ({ orphans: [{ expert: 'o', silence }] })
  t.is(next([a, b, c], orphaned(9)), 'x')
  t.is(next([a, b, c], orphaned(10)), 'x o')
  t.is(next([b, a, c], orphaned(19)), 'y', 'of two with equally many, the first by name')
  t.is(next([b, a, c], orphaned(20)), 'y o')
  t.is(next([c, a, b], orphaned(29)), 'z w')
  t.is(next([c, a, b], orphaned(30)), 'z w o')
})

test('a peer gives up what a peer with fewer experts trains too, unless its user wants it', t => {
  t.is(next(peers({ a: 'x y z', b: 'y' })), 'x z')
  t.is(next(peers({ a: 'x y z', b: 'y' }), { pinned: ['y'] }), 'x y z')
  t.is(next(peers({ a: 'x y', b: 'x y' })), 'x y', 'of two alike, one stays')
  t.is(next(peers({ b: 'x y', a: 'x y' })), 'y')
  t.is(next(peers({ b: 'x', a: 'x' })), 'x', 'everybody trains one')
})

test('a peer takes on an expert of one that alone trains at least two more', t => {
  t.is(next(peers({ b: 'w', a: 'x y z' })), 'w x')
  t.is(next(peers({ c: 'v', b: 'w', a: 'x y z' })), 'v y', 'two peers take different ones')
  t.is(next(peers({ b: 'w', a: 'x y' })), 'w')
  t.is(next(peers({ b: 'w', a: 'x y z', c: 'z' })), 'w', 'the other is about to give one up')
  t.is(next(peers({ b: 'w', a: 'x y z' }), { pinned: ['w'] }), 'w', 'its user has chosen')
})

test('from any start, peers settle on equal shares', t => {
  const stream = random('starts')
  for (let trial = 0; trial < 300; trial++) {
    const all = Array.from({ length: 2 + stream.integer(30) }, (_, expert) => `e${expert}`)
    const joiners = Array.from({ length: 1 + stream.integer(8) }, (_, peer) => ({
      peer: `p${peer}`,
      experts: [all[stream.integer(all.length)]!],
    }))
    const round = (view: readonly ExpertTrainer[]): ExpertTrainer[] =>
      view.map(own => {
        const others = view.filter(other => other !== own)
        return { ...own, experts: shareExperts(own, others, { orphans: [], timeout: TIMEOUT, pinned: [] }) }
      })
    let swarm: ExpertTrainer[] = [{ peer: 'first', experts: all }, ...joiners]
    for (let i = 0; i < 2 * all.length; i++) swarm = round(swarm)
    const counts = swarm.map(({ experts }) => experts.length)
    t.true(Math.max(...counts) - Math.min(...counts) <= 1, counts.join(' '))
    t.is(new Set(swarm.flatMap(({ experts }) => experts)).size, all.length)
    t.deepEqual(round(swarm), swarm)
  }
})

test('however peers come and go, each expert is soon trained by somebody, and nobody trains much more than others', t => {
  const all = ['e0', 'e1', 'e2', 'e3', 'e4']
  const swarm = new Map([['a', all]])
  const silent = new Map<string, number>()
  const settle = () => {
    for (let round = 0; round < 60; round++) {
      for (const expert of all) {
        const isTrained = [...swarm.values()].some(experts => experts.includes(expert))
        silent.set(expert, isTrained ? 0 : (silent.get(expert) ?? 0) + TIMEOUT)
      }
      const orphans = all.flatMap(expert => (silent.get(expert)! > 0 ? [{ expert, silence: silent.get(expert)! }] : []))
      const view = Array.from(swarm, ([peer, experts]) => ({ peer, experts }))
      // All at once, from the same view: the worst case.
      for (const own of view) {
        const others = view.filter(other => other !== own)
        swarm.set(own.peer, [...shareExperts(own, others, { orphans, timeout: TIMEOUT, pinned: [] })])
      }
    }
    t.deepEqual([...new Set([...swarm.values()].flat())].sort(), all)
  }
  for (const [peer, expert] of [
    ['b', 'e1'],
    ['c', 'e3'],
    ['d', 'e0'],
  ] as const) {
    swarm.set(peer, [expert])
    settle()
  }
  const most = () => Math.max(...[...swarm.values()].map(experts => experts.length))
  t.is(most(), 2)
  swarm.set('b', all)
  swarm.set('c', all)
  settle()
  t.true(most() <= 2, 'also after some took on all at the same time')
  swarm.delete('a')
  settle()
  swarm.delete('c')
  swarm.delete('d')
  settle()
  t.is(swarm.get('b')!.length, all.length)
})
