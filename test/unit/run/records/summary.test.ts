import test from 'ava'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { addToCurve, emptyCurve } from '../../../../src/run/records/curve.ts'
import { mergeEvents } from '../../../../src/run/records/merge-events.ts'
import { millisecondsLeft, shareDone } from '../../../../src/run/records/run-length.ts'
import {
  countStaleness,
  mergeStaleness,
  noStaleness,
  stalenessQuantiles,
} from '../../../../src/run/records/staleness-counts.ts'
import {
  type PeerSummary,
  recentTokensPerSecond,
  summarize,
  timesAveraged,
  tokensPerSecond,
  trainingShare,
} from '../../../../src/run/records/summary.ts'
import { summarizeSwarm } from '../../../../src/run/records/swarm-summary.ts'
import { exchangeEvent, stepEvent, steps } from './events.ts'

const stamp = { time: 1_700_000_000_000, by: 'peer-a' }

function summaryOf(events: readonly Recorded[]): PeerSummary {
  return events.reduce<PeerSummary | undefined>(summarize, undefined)!
}

test('steps: the latest one, tokens, and the pace without the first ten steps', t => {
  const slow = steps(10, { stepMs: 900, wallMs: 1000 })
  const quick = steps(30).slice(10)
  const state = summaryOf([...slow, ...quick])
  t.is(state.step, 30)
  t.is(state.tokens, 30 * 512)
  t.is(trainingShare(state), 0.8)
  t.is(tokensPerSecond(state), (512 * 1000) / 50)
  t.true(recentTokensPerSecond(state)! < 512 * 20 && recentTokensPerSecond(state)! > 512)
  t.is(millisecondsLeft(summaryOf(steps(30)), { steps: 130 }), 100 * 50)
  t.is(state.firstTime, slow[0]!.time)
  t.is(state.lastTime, quick.at(-1)!.time)
})

test('the time left follows the speed of the last half minute, with the pauses between steps', t => {
  const begin = 1_700_000_000_000
  const slow = steps(100).map((event, i) => ({ ...event, time: begin + 1000 * i }))
  const fast = Array.from({ length: 400 }, (_, i) => ({
    ...slow[99]!,
    ...{ step: 101 + i, time: slow[99]!.time + 200 * (i + 1) },
  }))
  t.is(millisecondsLeft(summaryOf(slow), { steps: 200 }), 100 * 1000)
  t.is(millisecondsLeft(summaryOf([...slow, ...fast]), { steps: 600 }), 100 * 200)
})

test('with a budget of tokens, the time left follows the speed of the swarm', t => {
  const events = steps(100).map((event, i) => ({ ...event, time: 1000 * i, swarmTokens: 5000 * i }))
  t.is(millisecondsLeft(summaryOf(events), { tokens: 99 * 5000 + 100_000 }), 20_000)
  t.is(shareDone(summaryOf(events), { tokens: 99 * 10_000 }), 0.5)
  t.is(shareDone(summaryOf(steps(5)), { steps: 20 }), 0.25)
})

test('a summary has no pace during warm-up', t => {
  const state = summaryOf(steps(10))
  t.is(trainingShare(state), undefined)
  t.is(tokensPerSecond(state), undefined)
})

test('a resumed session counts neither the tokens nor the time before it', t => {
  const before = steps(50, { stepMs: 5 })
  const restart: Recorded = { type: 'state', state: 'starting', ...stamp }
  const after = steps(70).slice(50)
  const state = summaryOf([...before, restart, ...after])
  t.is(state.pace.steps, 20)
  t.is(trainingShare(state), 0.8)
  t.is(state.tokens, 70 * 512)
  // A log that begins in the middle of a run: the first event's tokens are not this session's.
  t.is(tokensPerSecond(summaryOf(after)), (512 * 1000) / 50)
  t.is(recentTokensPerSecond(summaryOf(after.slice(0, 1))), undefined)
})

test('counts exchanges by their initiator, and bytes in both roles', t => {
  const state = summaryOf([
    exchangeEvent({ staleness: 2 }),
    exchangeEvent({ staleness: 8 }),
    exchangeEvent({ outcome: 'busy', bytesSent: 10, staleness: 99 }),
    exchangeEvent({ outcome: 'busy', bytesSent: 10 }),
    exchangeEvent({ outcome: 'timed-out', bytesSent: 0 }),
    exchangeEvent({ role: 'responder', staleness: 77, bytesSent: 500 }),
  ])
  t.deepEqual(state.exchanges, { tried: 5, ok: 2, failed: { busy: 2, 'timed-out': 1 } })
  t.deepEqual(state.answered, { tried: 1, ok: 1, failed: {} })
  t.deepEqual(stalenessQuantiles(state.staleness), { p50: 2, p95: 8, max: 8 })
  t.is(state.bytesSent, 2520)
})

test('a peer that continues has the steps and tokens of its checkpoint before its first step', t => {
  const state = summaryOf([
    { type: 'state', state: 'starting', resumed: { step: 608, tokens: 9728 }, ...stamp },
    { type: 'state', state: 'stopped', ...stamp },
  ])
  t.like(state, { state: 'stopped', step: 608, tokens: 9728 })
})

test('membership, state, evaluations, checkpoints and warnings', t => {
  const state = summaryOf([
    { type: 'membership', change: 'joined', peer: 'peer-b', live: 2, ...stamp },
    { type: 'membership', change: 'joined', peer: 'peer-c', live: 3, ...stamp },
    { type: 'membership', change: 'lost', peer: 'peer-b', live: 2, ...stamp },
    { type: 'state', state: 'training', detail: 'solo', ...stamp },
    ...[5.5, 2.1, 2.4].map(
      (loss, i): Recorded => ({ type: 'evaluation', step: i * 100, loss, metrics: {}, tokens: 4096, ...stamp }),
    ),
    { type: 'checkpoint', step: 200, path: 'step-200.safetensors', bytes: 1000, ms: 5, ...stamp },
    ...Array.from({ length: 100 }, (_, i): Recorded => ({ type: 'warning', reason: `r${i}`, message: 'm', ...stamp })),
  ])
  t.deepEqual(state.membership, { live: 2, joined: 2, left: 0, lost: 1 })
  t.is(state.peer, 'peer-a')
  t.deepEqual([state.state, state.detail], ['training', 'solo'])
  t.deepEqual([state.validation!.first.loss, state.validation!.last.loss, state.validation!.best.loss], [5.5, 2.4, 2.1])
  t.is(state.checkpoint!.step, 200)
  t.is(state.warnings.total, 100)
  t.true(Object.keys(state.warnings.reasons).length <= 33, 'reasons are bounded')
})

test('the reducer does not change its argument', t => {
  const before = summaryOf([...steps(3), exchangeEvent()])
  const copy = structuredClone(before)
  summarize(before, stepEvent({ step: 4 }))
  summarize(before, exchangeEvent({ outcome: 'busy' }))
  t.deepEqual(before, copy)
})

test('a swarm adds up its peers', t => {
  const a = summaryOf([...steps(30), exchangeEvent({ staleness: 1, bytesSent: 1536 })])
  const b = summaryOf([
    ...steps(30, { by: 'peer-b', stepMs: 30 }),
    exchangeEvent({ by: 'peer-b', outcome: 'busy', bytesSent: 0 }),
    exchangeEvent({ by: 'peer-b', role: 'responder', bytesSent: 1536 }),
  ])
  const swarm = summarizeSwarm([a, b])
  t.deepEqual(swarm, {
    peers: 2,
    tokens: 2 * 30 * 512,
    exchanges: { tried: 2, ok: 1, failed: { busy: 1 } },
    staleness: { p50: 1, p95: 1, max: 1 },
    bytesSent: { perPeer: 1536, perToken: 0.1 },
    tokensPerSecond: { perPeer: 10_240, total: 20_480 },
    trainingShare: 0.7,
  })
  t.is(summarizeSwarm([]).trainingShare, 0)
})

test('staleness quantiles are exact by nearest rank, bounded, and merge', t => {
  const values = Array.from({ length: 100 }, (_, i) => i + 1)
  const state = values.toReversed().reduce((counts, steps) => countStaleness(counts, steps), noStaleness)
  t.deepEqual(stalenessQuantiles(state), { p50: 50, p95: 95, max: 100 })
  t.deepEqual(stalenessQuantiles(noStaleness), { p50: 0, p95: 0, max: 0 })
  const far = countStaleness(countStaleness(noStaleness, 1e9), Number.NaN)
  t.deepEqual(stalenessQuantiles(far), { p50: 1e9, p95: 1e9, max: 1e9 })
  t.true(far.counts.length <= 1025)
  t.deepEqual(stalenessQuantiles(mergeStaleness([state, far])), { p50: 51, p95: 96, max: 1e9 })
})

test('a curve of bounded size keeps the mean and the span of a long series', t => {
  const length = 128 * 50
  let curve = emptyCurve
  for (let i = 0; i < length; i++) curve = addToCurve(curve, i)
  t.true(curve.means.length <= 128 && curve.means.length >= 64)
  t.true(curve.means.every((mean, i) => i === 0 || mean > curve.means[i - 1]!))
  const kept = curve.means.reduce((sum, mean) => sum + mean * curve.stride, 0) + curve.sum
  t.is(kept, (length * (length - 1)) / 2)
})

test('the model was averaged as often as its least averaged shard, also after the log was compacted', t => {
  const ready: Recorded = { ...stamp, type: 'state', state: 'training', shards: ['shard-0', 'shard-1', 'expert-0'] }
  const [whole, quarter, half] = [
    exchangeEvent({ covered: 1 }),
    exchangeEvent({ shard: 'shard-1', covered: 0.25 }),
    exchangeEvent({ shard: 'shard-1', covered: 0.5 }),
  ]
  const times = (...events: Recorded[]) => timesAveraged(summaryOf([ready, ...events]))
  t.is(times(exchangeEvent()), undefined)
  t.is(times(whole, whole), 0)
  t.is(times(whole, quarter, half, { ...half, outcome: 'too-stale' }), 0.75)
  t.is(times(whole, mergeEvents(quarter, half)), 0.75)
})
