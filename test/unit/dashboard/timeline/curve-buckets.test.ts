import test from 'ava'
import { CurveBuckets } from '../../../../src/dashboard/timeline/curve-buckets.ts'
import { edgeState } from '../../../../src/dashboard/timeline/edge-record.ts'
import { ExchangeReporters } from '../../../../src/dashboard/timeline/exchange-reporters.ts'
import { exchangesSeen } from '../../../../src/dashboard/timeline/exchange-seen.ts'
import type { Heartbeat, Observation } from '../../../../src/dashboard/timeline/observation.ts'
import { emptySwarm, observe } from '../../../../src/dashboard/timeline/swarm-record.ts'
import { STATUS_VERSION } from '../../../../src/network/membership/status.ts'
import { merged, swarmEvents } from '../../../support/swarm-events.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

const BEGIN = 1_700_000_000_000

function heartbeat(by: string, tokens: number, time: number): Heartbeat {
  const status: Heartbeat['status'] = {
    ...{
      version: STATUS_VERSION,
      sequence: tokens,
      startedAt: 1,
      state: 'training',
      shards: [],
      step: 1,
      tokens,
      loss: 1,
    },
    ...{ staleness: 0, tokensPerSecond: 1, backend: '', addresses: [] },
  }
  return { type: 'heartbeat', by, time, status }
}

test('a run of any length fits, and joining buckets keeps what they add up to', t => {
  const curves = new CurveBuckets()
  const steps = 5000
  for (let i = 0; i < steps; i++) {
    curves.add(
      stepEvent({ step: i + 1, tokens: 64 * (i + 1), loss: i, stepMs: 60, wallMs: 80, time: BEGIN + 1000 * i }),
    )
  }
  const { times, bucketMs, swarm, peers, lossRange } = curves.curves()
  t.true(times.length <= 512)
  t.is(times.length, swarm.loss.length)
  t.true(times.every((time, i) => i === 0 || time - times[i - 1]! === bucketMs))
  t.true(times[0]! <= BEGIN && times[0]! > BEGIN - bucketMs)
  const rate = swarm.tokensPerSecond.slice(1, -1)
  t.true(rate.every(value => value !== null && Math.abs(value - 64) < 1e-6))
  t.true(swarm.trainingShare.every(share => Math.abs(share! - 0.75) < 1e-9))
  t.true(swarm.loss.every((value, i) => value! >= lossRange.least[i]! && value! <= lossRange.greatest[i]!))
  t.is(lossRange.least[0], 0)
  t.is(lossRange.greatest.at(-1), steps - 1)
  t.deepEqual(peers[0]?.loss, swarm.loss)
})

test('a run that continues days later keeps the resolution of both parts, over steps and tokens too', t => {
  const curves = new CurveBuckets()
  const day = 86_400_000
  for (let i = 0; i < 400; i++) {
    const time = BEGIN + 250 * i + (i < 200 ? 0 : 3 * day)
    curves.add(stepEvent({ step: i + 1, tokens: 64 * (i + 1), loss: 3, stepMs: 240, wallMs: 250, time }))
  }
  const { times, steps, tokens, swarm, bucketMs } = curves.curves()
  t.is(bucketMs, 250)
  t.is(swarm.loss.filter(loss => loss !== null).length, 400)
  const paused = times.filter((_, i) => swarm.peers[i] === 0)
  t.true(paused.at(-1)! - paused[0]! > 2.9 * day, 'the ends of the pause')
  t.deepEqual([steps.at(-1), tokens.at(-1)], [400, 400 * 64])
  for (const rising of [times, steps, tokens]) t.true(rising.every((each, i) => i === 0 || each >= rising[i - 1]!))
})

test('every exchange counts once, whichever peer reports it', t => {
  const events = merged(swarmEvents('curves', { peers: 4, steps: 60 }))
  const curves = new CurveBuckets()
  for (const event of events) curves.add(event)
  const begun = events.filter(event => event.type === 'exchange' && event.role === 'initiator')
  const ok = begun.filter(event => event.type === 'exchange' && event.outcome === 'ok').length / begun.length
  const { swarm } = curves.curves()
  const success = swarm.exchangeSuccess.filter(value => value !== null)
  t.true(Math.min(...success) <= ok && Math.max(...success) >= ok)
  const alone = new CurveBuckets()
  for (const i of [1, 2, 3])
    alone.add(exchangeEvent({ role: 'responder', id: `${i}`, outcome: i === 3 ? 'busy' : 'ok' }))
  t.is(alone.curves().swarm.exchangeSuccess[0], 2 / 3)
})

test('events from before the first, and losses that are not finite, do no harm', t => {
  const curves = new CurveBuckets()
  curves.add(stepEvent({ time: BEGIN, loss: 2 }))
  curves.add(stepEvent({ time: BEGIN - 3600_000, loss: 4, by: 'late' }))
  curves.add(stepEvent({ time: BEGIN + 1, loss: Number.NaN }))
  const { times, swarm } = curves.curves()
  t.is(times.length, 1)
  t.is(swarm.loss[0], 3)
})

test('tokens per second are right where steps are longer than buckets, and while they are under way', t => {
  const curves = new CurveBuckets()
  // Two peers of 100 tokens a second together: steps of 700 ms, and heartbeats of every second.
  const told = [...Array(40).keys()].flatMap(i => [
    stepEvent({ by: 'a', tokens: 35 * i, time: BEGIN + 700 * i, stepMs: 600, wallMs: 700 }),
    heartbeat('b', 50 * i, BEGIN + 1000 * i),
  ])
  for (const each of told.toSorted((one, other) => one.time - other.time)) {
    curves.add(each)
    const { times, bucketMs, swarm } = curves.curves()
    const rates = swarm.tokensPerSecond.filter((_, i) => times[i]! >= BEGIN && times[i]! + bucketMs <= BEGIN + 27_300)
    t.true(rates.every(rate => rate === null || Math.abs(rate - 100) < 1e-9 || Math.abs(rate - 50) < 1e-9))
  }
  const { times, swarm } = curves.curves()
  const both = swarm.tokensPerSecond.filter((_, i) => times[i]! >= BEGIN && times[i]! < BEGIN + 27_000)
  t.is(both.length, 108)
  t.true(both.every(rate => Math.abs(rate! - 100) < 1e-9))
})

test('a slow peer counts as present between its steps, and no longer some time after the last', t => {
  const curves = new CurveBuckets()
  for (let second = 0; second <= 40; second += 2) {
    curves.add(stepEvent({ by: 'a', step: second, time: BEGIN + 1000 * second }))
    if (second < 20) curves.add(stepEvent({ by: 'b', step: second, time: BEGIN + 1000 * second + 900 }))
  }
  const { times, swarm } = curves.curves()
  const at = (second: number) => swarm.peers[times.findLastIndex(time => time <= BEGIN + 1000 * second)]
  t.deepEqual([0, 1, 2, 9.5, 20, 30, 40].map(at), [1, 2, 2, 2, 2, 1, 1])
})

test('once 4096 peers were seen, a new one takes the place of the one heard from longest ago', t => {
  const curves = new CurveBuckets()
  for (let i = 0; i < 4096; i++) curves.add(heartbeat(`old-${i}`, 100, BEGIN + i))
  for (let second = 60; second <= 80; second++) {
    for (const by of ['new', 'newer']) curves.add(heartbeat(by, 50 * second, BEGIN + 1000 * second))
  }
  curves.add(heartbeat('old-64', 100, BEGIN + 80_000)) // forgotten meanwhile
  const { swarm, tokens, peers } = curves.curves()
  t.is(swarm.peers.at(-1), 3)
  t.is(swarm.tokensPerSecond.at(-2), 100)
  t.is(tokens.at(-1), 4096 * 100 + 2 * 50 * 20, 'those of a peer that is back count once')
  t.is(peers.length, 64)
})

test('the speed waits until all peers have reported their tokens, and bytes per token count all so far', t => {
  const curves = new CurveBuckets()
  for (const [by, step, at] of [
    ['a', 1, 0],
    ['b', 1, 0],
    ['a', 2, 1000],
    ['b', 2, 1900],
  ] as const) {
    curves.add(stepEvent({ by, step, tokens: 1000 * step, time: BEGIN + at, stepMs: 900, wallMs: 900 }))
  }
  curves.add(exchangeEvent({ by: 'b', bytesSent: 1e6, time: BEGIN + 1800 }))
  const { tokensPerSecond, bytesPerToken } = curves.curves().swarm
  t.is(tokensPerSecond.at(-1), null, 'a is still training on its next tokens')
  t.is(bytesPerToken.at(-1), (1e6 + 900) / 4000, 'with the answer of a partner that has no records')
})

test('a publication counts at its receivers, which know how stale it was', t => {
  const curves = new CurveBuckets()
  const swarm = emptySwarm()
  const publishing = ['a', 'b', 'c'].flatMap(by => [
    exchangeEvent({ by, partner: '*', role: 'responder', distance: 0, staleness: 0, bytesReceived: 0 }),
    ...['a', 'b', 'c']
      .filter(partner => partner !== by)
      .map(partner => exchangeEvent({ by, partner, distance: 2, staleness: 6, bytesSent: 0 })),
  ])
  const fresh = (event: Observation) => exchangesSeen(event, reporters)
  const reporters = new ExchangeReporters()
  for (const event of publishing) reporters.note(event)
  for (const event of publishing) {
    curves.add(event)
    observe(swarm, event)
  }
  t.deepEqual([...swarm.peers.keys()].sort(), ['a', 'b', 'c'])
  const edges = [...swarm.edges.values()].map(edgeState)
  t.is(edges.length, 3)
  for (const edge of edges) t.like(edge, { ok: 2, failed: 0, staleness: 6, consensusDistance: 2 })
  for (const { recentStaleness, recentDistance, summary } of swarm.peers.values()) {
    t.deepEqual([recentStaleness, recentDistance], [[6, 6], 2])
    t.is(summary!.staleness.total, 2)
  }
  t.deepEqual(
    publishing.flatMap(fresh).map(({ from, to }) => from + to),
    ['ab', 'ac', 'ba', 'bc', 'ca', 'cb'],
  )
  const { staleness, exchangeSuccess, roundTripMs } = curves.curves().swarm
  t.deepEqual([staleness, exchangeSuccess, roundTripMs], [[6], [1], [null]])
})

test('in a swarm known from heartbeats alone, an exchange has the bytes of both sides', t => {
  const curves = new CurveBuckets()
  const begin = 1_700_000_000_000 + 100 // all exchanges in one bucket
  const exchange = {
    ...{ id: '1', partner: 'b', shard: 's', outcome: 'ok', ago: 0, ms: 1, staleness: 1, distance: 1 },
    ...{ bytesSent: 30, bytesReceived: 20 },
  }
  for (const by of ['a', 'b']) curves.add(heartbeat(by, 100, begin))
  for (const by of ['a', 'b']) {
    const told = heartbeat(by, 150, begin + 50)
    curves.add(by === 'a' ? { ...told, status: { ...told.status, exchanges: [exchange] } } : told)
  }
  for (const by of ['a', 'b']) curves.add(heartbeat(by, 150, begin + 300))
  t.deepEqual(curves.curves().swarm.bytesPerToken, [0.5, 0.5])
})
