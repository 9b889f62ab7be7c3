import test from 'ava'
import { createTopology } from '../../../../src/exchange/topology/topologies.ts'

const members = Array.from({ length: 12 }, (_, i) => `peer-${i}`)

for (const degree of [1, 2, 5, 11, 20])
  test(`random neighbours of degree ${degree} are mutual, and change with each draw`, t => {
    const topology = createTopology({ kind: 'random-neighbours', degree, every: 2 })
    const of = (me: string, round: number) => topology.candidates(members, me, round).sort()
    for (const me of members) {
      t.is(of(me, 0).length, Math.min(degree, 11))
      t.true(of(me, 0).every(other => of(other, 0).includes(me)))
      t.deepEqual(of(me, 1), of(me, 0))
    }
    t.is(new Set(Array.from({ length: 200 }, (_, round) => of('peer-0', round)).flat()).size, 11)
  })
