import test from 'ava'
import * as fc from 'fast-check'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { type ParameterHost, sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import type { SharedMoments } from '../../../../src/exchange/averager.ts'
import { encodeMoments, MomentDecoder } from '../../../../src/exchange/compression/moment-codes.ts'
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
  adds = true,
}) {
  const parameters: ParameterHost = {
    allocate: sharedFloats,
    snapshot: async () => ({ step: 0 }),
    apply: async () => ({ step: 0 }),
    async readMoments(_, into) {
      into.first.set(first)
      into.second.set(second)
      return true
    },
    async mixMoments(_, partner, shares) {
      for (const i of first.keys()) first[i]! += shares.first * (partner.first[i]! - first[i]!)
    },
    async addMoments(_, delta) {
      for (const i of first.keys()) [first[i], second[i]] = [first[i]! + delta.first[i]!, second[i]! + delta.second[i]!]
    },
  }
  if (!adds) delete parameters.addMoments
  const contribution = {
    weight: () => weight,
    furthest,
    moments,
    period: () => 1,
    hasEqualSteps: false,
    isCoordinated: true,
  }
  const swap = new SiteSwap({ parameters, clock: systemClock, shards: [shard] }, contribution)
  return { swap, first, second, view: shardView(parameters, shard) }
}

type Site = ReturnType<typeof site>

async function exchange(a: Site, b: Site, meanwhile = () => {}) {
  const network = memoryNetwork()
  const [here, there] = [network.transport('a'), network.transport('b')]
  await Promise.all([here.start(), there.start(), a.swap.prepare('b', a.view), b.swap.prepare('a', b.view)])
  await there.handle('/test', channel => b.swap.send(channel, b.view, signal))
  await here.handle('/test', channel => a.swap.send(channel, a.view, signal))
  await here.dial('/memory/b', signal)
  await a.swap.receive(await here.open('b', '/test', signal), a.view, signal)
  await b.swap.receive(await there.open('a', '/test', signal), b.view, signal)
  meanwhile()
  await Promise.all([a.swap.mixMoments('b', a.view, a.swap.share), b.swap.mixMoments('a', b.view, b.swap.share)])
  await Promise.all([here.stop(), there.stop()])
  return { a, b, share: a.swap.share }
}

const meet = (own: Parameters<typeof site>[0], partner: Parameters<typeof site>[0]) =>
  exchange(site(own), site(partner))

test('the two shares keep the weighted sum, and no claim exceeds the limit', async t => {
  for (const furthest of [0.5, 0.9]) {
    for (const weight of [1, 3, 1e20]) {
      const [light, heavy] = [await meet({ furthest }, { weight }), await meet({ furthest, weight }, {})]
      t.true(Math.abs(light.share - weight * heavy.share) < 1e-9)
      t.true(Math.abs(light.share - Math.min(furthest, weight / (1 + weight))) < 1e-9)
    }
  }
})

test('faint moments arrive beside large ones, and a gradient that came meanwhile stays', async t => {
  const a = site({ first: [-1, 1e-4], second: [4, 4e-8] })
  await exchange(a, site({ first: [1, -2e-4], second: [4, 16e-8] }), () => {
    a.first[0]! += 10
  })
  t.true(Math.abs(a.first[0]! - 10) < 0.02)
  t.true(Math.abs(a.first[1]! / -5e-5 - 1) < 0.15)
  t.true(Math.abs(a.second[1]! / 1e-7 - 1) < 0.2)
})

test('the weighted sum of the moments is kept, also where a bound holds', async t => {
  for (const louder of [1.3, 3, 7]) {
    const { a, b } = await meet({}, { weight: 3, first: [-louder, 0], second: [4 * louder ** 2, 0] })
    t.true(a.first[0]! < 1 && a.second[0]! > 4)
    t.true(Math.abs(a.first[0]! + 3 * b.first[0]! - (1 - 3 * louder)) < 1e-5)
    t.true(Math.abs(a.second[0]! + 3 * b.second[0]! - (4 + 12 * louder ** 2)) < 1e-4)
  }
})

test('a louder honest site shares its second moment in full', async t => {
  const { a, b } = await meet({}, { second: [32, 0] })
  t.deepEqual([a.second[0], b.second[0]], [18, 18])
})

test('huge moments count for nothing, and a patient liar cannot raise the bound', async t => {
  const { a } = await meet({}, { first: [1e9, 1e9], second: [1e8, 1e8] })
  t.true(a.second[1]! < 1e-4 && Math.abs(a.first[1]!) < 1e-3)
  for (let i = 0; i < 50; i++) await exchange(a, site({ first: [1e9, 0], second: [3 * a.second[0]!, 0] }))
  t.true(a.second[0]! < 20 * 4, `${a.second}`)
  t.true(a.first[0]! < 1.2, `${a.first}`)
})

test('a site can withhold its first moment, or both', async t => {
  for (const [moments, mean] of [
    ['second', 6],
    ['none', 4],
  ] as const) {
    const { a, b } = await meet({}, { moments, first: [-1, 0], second: [8, 0] })
    t.deepEqual([a.first[0], b.first[0], a.second[0]], [1, -1, mean])
  }
})

test('a trainer that cannot add to its moments blends them', async t => {
  t.is((await meet({ adds: false }, { first: [0.5, 0] })).a.first[0], 0.75)
})

test('SIMD codes moments to the same bits as the plain loops, and any moments decode to a bounded step', async t => {
  const [arena, length] = [createArena(), 4103]
  const coded = (allocate: typeof sharedFloats, values: Float32Array) => {
    const moments = { first: allocate(length), second: allocate(length) }
    const { buffer, byteOffset } = allocate(length)
    const [codes, decoder] = [new Uint8Array(buffer, byteOffset, 2 * length), new MomentDecoder({ allocate })]
    for (let i = 0; i < length; i++) moments.second[i] = i % 9 ? values[i % 64]! : i
    for (let i = 0; i < length; i++)
      moments.first[i] = i % 2 ? values[i % 63]! : Math.sin(i) * Math.sqrt(moments.second[i]!)
    encodeMoments(moments, codes)
    decoder.add(codes, { first: 1, second: 1 }, { first: moments.first.fill(0), second: moments.second.fill(0) })
    t.true(moments.first.every((value, i) => Math.abs(value) / Math.sqrt(moments.second[i]!) < 4.001))
    return JSON.stringify([codes, moments, decoder.sizeOf(codes)])
  }
  for (const values of await fc.sample(fc.float32Array({ minLength: 64, maxLength: 64 }), { seed: 1, numRuns: 10 }))
    t.true(coded(count => arena.floats(count), values) === coded(sharedFloats, values))
})
