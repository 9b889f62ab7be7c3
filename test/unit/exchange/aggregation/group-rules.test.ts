import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { meanVector } from '../../../../src/core/vectors/vector.ts'
import { distancesBetween } from '../../../../src/exchange/aggregation/distances.ts'
import { type GroupRule, liarsAmong } from '../../../../src/exchange/aggregation/group-rule.ts'
import { centredClipping, krum, trimmedMean } from '../../../../src/exchange/aggregation/robust-means.ts'
import { allReduce } from '../../../../src/exchange/algorithms/all-reduce.ts'
import { dPsgd } from '../../../../src/exchange/algorithms/d-psgd.ts'
import { localSgd } from '../../../../src/exchange/algorithms/local-sgd.ts'
import { moshpit } from '../../../../src/exchange/algorithms/moshpit.ts'
import type { AveragerFactory } from '../../../../src/exchange/averager.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'

const LENGTH = 500
const never = new AbortController().signal
const rules: Readonly<Record<string, GroupRule>> = { trimmedMean, centredClipping, krum }

/** Normal around 1. */
const honest = (count: number) =>
  Array.from({ length: count }, (_, peer) => {
    const stream = random('group').fork(peer)
    return Float32Array.from({ length: LENGTH }, () => 1 + 0.1 * stream.normal())
  })

const lies: Readonly<Record<string, (i: number) => number>> = {
  'the opposite': () => -1,
  'much more': () => 1e6,
  'one huge value': i => (i === 0 ? 1e30 : 1),
  'a little less': () => 0.85,
}

function combine(rule: GroupRule, members: readonly Float32Array[]): Float32Array {
  const into = new Float32Array(LENGTH)
  rule(members, into)
  return into
}

for (const [name, rule] of Object.entries(rules)) {
  test(`${name}: what liars say moves the result no further than honest members are apart`, t => {
    for (const members of [3, 4, 5, 10, 16]) {
      const good = honest(members - liarsAmong(members))
      const apart = Math.max(...distancesBetween(good).flat())
      for (const [what, lie] of Object.entries(lies)) {
        const liars = Array.from({ length: liarsAmong(members) }, () =>
          Float32Array.from({ length: LENGTH }, (_, i) => lie(i)),
        )
        for (const all of [
          [...good, ...liars],
          [...liars, ...good],
        ]) {
          const [[, moved]] = distancesBetween([meanVector(good), combine(rule, all)]) as [[number, number]]
          t.true(moved < apart, `${members} members, ${what}: ${moved} of ${apart}`)
        }
      }
    }
  })

  test(`${name}: equal members stay what they are, and so does one or two`, t => {
    const [one, two] = honest(2) as [Float32Array, Float32Array]
    const isNear = (a: Float32Array, b: Float32Array) => a.every((value, i) => Math.abs(value - b[i]!) < 1e-6)
    t.true(isNear(combine(rule, [one]), one))
    t.true(isNear(combine(rule, [one, one, one, one]), one))
    t.true(isNear(combine(rule, [one, two]), meanVector([one, two])))
  })
}

const algorithms: Readonly<Record<string, AveragerFactory>> = {
  'local SGD': localSgd({ aggregation: 'trimmed-mean', timeout: 20 }),
  'local SGD, int8': localSgd({ aggregation: 'centred-clipping', codec: 'int8', timeout: 20 }),
  'all-reduce': allReduce({ aggregation: 'centred-clipping', timeout: 20 }),
  Moshpit: moshpit({ aggregation: 'krum', groupSize: 4, timeout: 20 }),
  'D-PSGD': dPsgd({ aggregation: 'trimmed-mean', topology: 'complete', timeout: 20 }),
}

for (const [name, factory] of Object.entries(algorithms)) {
  test(`${name}: a member that lies moves the others little`, async t => {
    const swarm = await averagingSwarm({
      peers: 4,
      groups: [LENGTH],
      factory,
      initial: (peer, length, stream) =>
        Float32Array.from({ length }, () => (peer === 3 ? -3 : 1) + 0.01 * stream.normal()),
    })
    await Promise.all(swarm.peers.map(({ averager }) => averager.barriers!.synchronize(1, never)))
    for (const { host } of swarm.peers.slice(0, 3)) t.true(host.values.every(value => Math.abs(value - 1) < 0.1))
    await swarm.stop()
  })
}

test('a compressor leaves too little of each member for a rule', t => {
  t.throws(() => localSgd({ aggregation: 'krum', compressor: 'top-k' }), {
    code: 'SPECIFICATION_INVALID',
    message: /aggregation.*compressor/,
  })
})
