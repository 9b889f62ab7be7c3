import test from 'ava'
import type { ExchangeEvent, MemoryEvent, Recorded } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import type { Alert } from '../../../../src/dashboard/api/alert.ts'
import { emptySwarm, observe } from '../../../../src/dashboard/timeline/swarm-record.ts'
import { thresholdsFor } from '../../../../src/dashboard/view/alerts.ts'
import { swarmState } from '../../../../src/dashboard/view/swarm-state.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

const context = {
  nameOf: (peer: string) => peer,
  timeoutMs: 5000,
  totalSteps: undefined,
  thresholds: thresholdsFor(undefined),
}
const BEGIN = 1_700_000_000_000

/** The alerts that stand after some events, a moment after the last one. */
function alertsAfter(events: readonly Recorded[], after = 10): readonly Alert[] {
  const swarm = emptySwarm()
  for (const event of events) observe(swarm, event)
  return swarmState(swarm, events.at(-1)!.time + after, context).alerts
}

function standing(events: readonly Recorded[], after?: number): string[] {
  return alertsAfter(events, after).map(({ kind }) => kind)
}

const training: Recorded = { type: 'state', state: 'training', time: BEGIN, by: 'peer-a' }
const losses = (count: number, loss: (i: number) => number): Recorded[] => [
  training,
  ...Array.from({ length: count }, (_, i) => stepEvent({ step: i + 1, loss: loss(i), time: BEGIN + 50 * i })),
]
const exchanges = (count: number, fields: (i: number) => Partial<ExchangeEvent>): Recorded[] => [
  training,
  { type: 'membership', change: 'joined', peer: 'peer-b', live: 2, time: BEGIN, by: 'peer-a' },
  ...Array.from({ length: count }, (_, i) => exchangeEvent({ ...fields(i), id: `${i}`, time: BEGIN + i })),
]

test('what the sites find wrong with the model stands as an alert until they withdraw it', t => {
  const told = (...reasons: string[]): Recorded => ({
    ...training,
    type: 'concerns',
    concerns: reasons.map(reason => ({ reason, message: '' })),
  })
  t.deepEqual(standing([training, told('served-badly', 'loss-spike')]), ['loss-spike', 'served-badly'])
  t.deepEqual(standing([training, told('overfitting')]), ['overfitting'])
  t.deepEqual(standing([training, told('loss-spike'), told()]), [])
})

test('a run that ends with a remedy gets no tick, although nobody is missing', t => {
  const result = { model: 'a', finalMean: true, sharedWith: [], notSharedWith: [], missing: [] }
  const levels = [null, 'Compare the labels.'].map(remedy => {
    const swarm = emptySwarm()
    observe(swarm, { time: BEGIN, by: training.by, type: 'result', ...result, remedy })
    observe(swarm, { ...training, state: 'stopped' })
    return swarmState(swarm, BEGIN + 10, context).health.level
  })
  t.deepEqual(levels, ['finished', 'warning'])
})

test('the headline names a shard that the final model lacks, or that was reset', t => {
  const result = { model: 'a', finalMean: true, sharedWith: [], notSharedWith: [], missing: [], remedy: null }
  const shard = { name: 'expert-1', version: 0, steps: 9, hash: 'b', host: { peer: 'peer-b', name: 'lab-b' } }
  const [whole, lacking, reset] = [{}, { hash: null }, { version: 1 }].map(change => {
    const swarm = emptySwarm()
    observe(swarm, { time: BEGIN, by: training.by, type: 'result', ...result, shards: [{ ...shard, ...change }] })
    observe(swarm, { ...training, state: 'stopped' })
    const { level, sentence } = swarmState(swarm, BEGIN + 10, context).health
    return `${level} ${sentence}`
  })
  t.regex(whole!, /^finished/)
  t.regex(lacking!, /^warning .*it lacks expert-1 \(last at lab-b/)
  t.regex(reset!, /^warning .*The organizer reset expert-1/)
})

test('the headline names an expert whose host has left a run that goes on', t => {
  const swarm = emptySwarm()
  observe(swarm, { ...training, shards: ['trunk', 'expert-0'] })
  observe(swarm, { ...training, by: 'peer-b', shards: ['trunk', 'expert-1'] })
  observe(swarm, { ...training, by: 'peer-b', state: 'stopped' })
  t.regex(swarmState(swarm, BEGIN + 10, context).health.sentence, /^No host for expert-1 \(last at /)
})

test('a loss that falls raises nothing, one that stands still or is not finite does', t => {
  t.deepEqual(standing(losses(400, i => 5 * 0.99 ** i)), [])
  t.deepEqual(standing(losses(400, i => 2 + 1e-6 * (400 - i))), ['loss-stagnating'])
  const noise = random('noise')
  const noisy = (steps: number) => losses(steps, () => 2 + 0.02 * noise.normal())
  t.deepEqual(standing(noisy(70)), []) // whether it falls by 0.2% nobody can tell yet
  t.deepEqual(standing(noisy(4000)), ['loss-stagnating'])
  t.deepEqual(standing(losses(20, () => 2)), []) // too early to tell
  t.deepEqual(standing(losses(20, i => (i < 19 ? 2 : Number.NaN))), ['loss-diverged'])
})

test('failing, slow and stale exchanges raise alerts, but a growing distance does not', t => {
  const fine = { ms: 10, staleness: 2, distance: 0.01 }
  t.deepEqual(standing(exchanges(64, () => fine)), [])
  t.deepEqual(standing(exchanges(64, i => ({ ...fine, outcome: i % 5 === 0 ? 'busy' : 'ok' }))), [
    'exchange-success-low',
  ])
  t.deepEqual(standing(exchanges(64, () => ({ ...fine, ms: 60_000 }))), ['round-trip-slow'])
  t.deepEqual(standing(exchanges(64, () => ({ ...fine, staleness: 101 }))), ['staleness-high'])
  t.deepEqual(standing(exchanges(64, i => ({ ...fine, distance: 0.01 * 1.05 ** i }))), [])
  t.deepEqual(standing(exchanges(8, () => ({ ms: 60_000, outcome: 'busy' }))), [])
})

test('memory use over nine tenths is critical and comes first', t => {
  const memory = (available: number): Recorded<MemoryEvent> => ({
    ...{ type: 'memory', resident: 5, limit: 100, available },
    ...{ time: BEGIN + 64, by: 'peer-a' },
  })
  const failing = exchanges(64, i => ({ outcome: i % 5 === 0 ? 'busy' : 'ok' }))
  t.deepEqual(standing([...failing, memory(9)]), ['memory-high', 'exchange-success-low'])
  t.deepEqual(standing([training, memory(11)]), [])
})

test('a lost peer raises an alert until it is back; one that left raises none', t => {
  const events = losses(30, i => 5 - 0.1 * i)
  t.deepEqual(standing(events, 11_999), [])
  t.deepEqual(standing(events, 12_001), ['peer-lost'])
  t.deepEqual(standing(events, 1e9), ['peer-lost'])
  t.deepEqual(standing([...events, stepEvent({ step: 31, loss: 1.9, time: BEGIN + 60_000 })]), [])
  t.deepEqual(standing([...events, { ...training, state: 'stopped', time: BEGIN + 1500 } as Recorded], 12_001), [])
})

test('however many peers are lost or stale, each kind of alert has room', t => {
  const hundred = [...Array(100).keys()]
  const gone = hundred.map((i): Recorded => ({ ...training, by: `gone-${i}`, time: BEGIN - 60_000 + i }))
  const stale = hundred.flatMap(i =>
    exchanges(24, k => ({ staleness: 101, outcome: k % 5 === 0 ? 'busy' : 'ok', partner: 'live-0' })).map(event => ({
      ...event,
      by: `live-${i}`,
    })),
  )
  const alerts = alertsAfter([...gone, ...stale])
  const of = (wanted: Alert['kind']) => alerts.filter(({ kind }) => kind === wanted)
  const lost = of('peer-lost')
  t.deepEqual([lost.length, of('staleness-high').length, of('exchange-success-low').length], [64, 63, 1])
  t.deepEqual([lost[0]?.peer, lost.at(-1)?.peer], ['gone-99', 'gone-36'], 'those lost last')
})

test("the run's own bounds count where its specification has them", t => {
  const spec = (averaging: object) => parseSpecification(JSON.stringify({ averaging }))
  t.is(thresholdsFor(spec({ staleness: { policy: 'bounded', bound: 7 } })).staleness, 8)
  t.is(thresholdsFor(spec({ every: 33 })).staleness, 33)
  t.is(thresholdsFor(spec({ timeout: 4 })).roundTripMs, 2000)
})
