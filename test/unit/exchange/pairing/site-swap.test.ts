import test from 'ava'
import * as fc from 'fast-check'
import { systemClock } from '../../../../src/core/clock.ts'
import { type Moments, type ParameterHost, sharedFloats } from '../../../../src/core/parameters.ts'
import type { SharedMoments } from '../../../../src/exchange/averager.ts'
import { decodeMoments } from '../../../../src/exchange/compression/moment-codes.ts'
import { SiteSwap } from '../../../../src/exchange/pairing/site-swap.ts'
import { shardView } from '../../../../src/exchange/pairing/view.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'

const shard = { name: 'all', offset: 0, length: 2 }
const { signal } = new AbortController()

function site({
  weight = 1,
  furthest = 0.5,
  moments = 'both' as SharedMoments,
  first = [1, -1e-4],
  second = [4, 4e-8],
}) {
  const mixed: (Moments & { shares: object })[] = []
  const parameters: ParameterHost = {
    allocate: sharedFloats,
    snapshot: async () => ({ step: 0 }),
    apply: async () => ({ step: 0 }),
    async readMoments(_, into) {
      into.first.set(first)
      into.second.set(second)
      return true
    },
    mixMoments: async (_, partner, shares) => void mixed.push({ ...partner, shares }),
  }
  const contribution = {
    weight: () => weight,
    furthest,
    moments,
    period: () => 1,
    hasEqualSteps: false,
    isCoordinated: true,
  }
  const swap = new SiteSwap({ parameters, clock: systemClock, shards: [shard] }, contribution)
  return { swap, mixed, view: shardView(parameters, shard) }
}

/** The first site's side of an exchange with the second. */
async function meet(own: Parameters<typeof site>[0], partner: Parameters<typeof site>[0]) {
  const network = memoryNetwork()
  const [here, there] = [network.transport('a'), network.transport('b')]
  const [a, b] = [site(own), site(partner)]
  await Promise.all([here.start(), there.start(), a.swap.prepare(a.view), b.swap.prepare(b.view)])
  await there.handle('/test', channel => b.swap.send(channel, b.view, signal))
  await here.dial('/memory/b', signal)
  await a.swap.receive(await here.open('b', '/test', signal), a.view, signal)
  await a.swap.mixMoments('b', a.view, a.swap.share)
  await Promise.all([here.stop(), there.stop()])
  return { share: a.swap.share, mixed: a.mixed[0] }
}

test('the two shares keep the weighted sum, and no claim exceeds the limit', async t => {
  for (const furthest of [0.5, 0.9]) {
    for (const weight of [1, 3, 1e20]) {
      const [light, heavy] = [await meet({ furthest }, { weight }), await meet({ furthest, weight }, {})]
      t.true(Math.abs(light.share - weight * heavy.share) < 1e-9)
      t.true(Math.abs(light.share - Math.min(furthest, weight / (1 + weight))) < 1e-9)
    }
  }
})

test('faint moments arrive beside large ones', async t => {
  const { first, second } = (await meet({}, {})).mixed!
  t.true(Math.abs(first[1]! / -1e-4 - 1) < 0.05)
  t.true(Math.abs(second[1]! / 4e-8 - 1) < 0.2)
})

test('inflated moments are scaled down to the size of one’s own', async t => {
  const { first, second } = (await meet({}, { first: [1e9, 1e9], second: [1e8, 1e8] })).mixed!
  t.true(second[0]! < 1.1 && first[0]! < 0.6)
})

test('a site can withhold its first moment, or both', async t => {
  const { first, shares } = (await meet({}, { moments: 'second' })).mixed!
  t.deepEqual([...first], [0, 0])
  t.deepEqual(shares, { first: 0, second: 0.5 })
  t.is((await meet({}, { moments: 'none' })).mixed, undefined)
})

test('any bytes decode to a bounded step', t => {
  const moments = { first: sharedFloats(1), second: sharedFloats(1) }
  const bounded = fc.property(fc.uint8Array({ minLength: 2, maxLength: 2 }), codes => {
    decodeMoments(codes, moments, { gradient: 1, step: 1 })
    return Math.abs(moments.first[0]!) / Math.sqrt(moments.second[0]!) < 4.001
  })
  t.notThrows(() => fc.assert(bounded, { seed: 1 }))
})
