import test from 'ava'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import type { Health } from '../../../../src/dashboard/api/health.ts'
import { departureWord } from '../../../../src/dashboard/page/figures.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { alertHistory, swarmState, viewContext } from '../../../../src/dashboard/view/swarm-state.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { largeReport } from '../../../support/large-swarm.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'
import { stepEvent } from '../../run/records/events.ts'

/** A whole number of looks at the alerts. */
const BEGIN = 1_700_000_000_000
const signal = new AbortController().signal

/** A swarm whose peers make a step every second, except when `quiet`. */
function recorded(seconds: number, quiet: (peer: string, second: number) => boolean): Recorded[] {
  const peers = ['anna', 'ben', 'carl']
  const steps = Array.from({ length: seconds }, (_, s) => s).flatMap(s =>
    peers
      .filter(by => !quiet(by, s))
      .map(by => stepEvent({ by, step: s + 1, loss: 5 - 0.01 * s, wallMs: 1000, time: BEGIN + 1000 * s })),
  )
  return [...peers.map((by): Recorded => ({ type: 'state', state: 'training', time: BEGIN, by })), ...steps]
}

function sourceOf(events: readonly Recorded[], steps = 40): LiveSource {
  const specification = parseSpecification(JSON.stringify({ steps }))
  const source = new LiveSource({ clock: virtualClock() }, { kind: 'local', name: 'a run', specification })
  for (const event of events) source.write(event)
  return source
}

function health(events: readonly Recorded[], second: number, steps?: number): Health {
  const source = sourceOf(events, steps)
  return swarmState(source.timeline.head, BEGIN + 1000 * second, viewContext(source)).health
}

const stopped = (by: string, second: number): Recorded => ({
  ...{ type: 'state', state: 'stopped', by },
  time: BEGIN + 1000 * second,
})

test('one verdict: waiting, healthy, who is lost and since when, finished, stopped', t => {
  const well = recorded(40, () => false)
  t.deepEqual(health([], 0), { level: 'waiting', sentence: 'Waiting for the first peer', since: null })
  t.deepEqual(health(well, 40), { level: 'healthy', sentence: 'Healthy', since: null })
  const oneLost = recorded(40, (peer, s) => peer === 'anna' && s > 20)
  t.deepEqual(health(oneLost, 40), { level: 'warning', sentence: 'anna lost at {since}', since: BEGIN + 20_000 })
  const twoLost = recorded(40, (peer, s) => peer !== 'carl' && s > 20)
  t.like(health(twoLost, 40), { level: 'warning', sentence: '2 peers lost at {since}' })
  t.like(health(well, 60), { level: 'critical', sentence: '3 peers lost at {since}' })
  const ends = ['anna', 'ben', 'carl'].map(by => stopped(by, 40))
  t.like(health([...well, ...ends.slice(1)], 41), {
    level: 'healthy',
    sentence: 'Healthy; alone: all other peers left',
  })
  t.like(health([...well, ...ends], 99), { level: 'finished', sentence: 'Finished: 3 peers, 40 steps' })
  t.like(health([...well, ...ends], 99, 100), { level: 'stopped', sentence: 'Stopped: 3 peers, 40 of 100 steps' })
  t.like(health([...oneLost, ...ends.slice(1)], 99), {
    level: 'finished',
    sentence: 'Finished: 2 peers, 40 steps; anna lost at {since}',
  })
})

test('peers that ended with a result before the last step have finished, also those that recorded elsewhere', t => {
  const stamp = { by: 'anna', time: BEGIN + 10_000 }
  const sites = { sharedWith: [{ peer: 'ben', name: 'ben' }], notSharedWith: [], missing: [] }
  const source = sourceOf([
    ...recorded(10, () => false).filter(({ by }) => by === 'anna'),
    ...['ben', 'carl'].map((peer): Recorded => ({ type: 'membership', change: 'left', peer, live: 1, ...stamp })),
    { type: 'result', model: '', finalMean: true, remedy: null, ...sites, ...stamp },
    stopped('anna', 10),
  ])
  const { peers, health } = swarmState(source.timeline.head, BEGIN + 11_000, viewContext(source))
  t.deepEqual(
    peers.map(peer => departureWord(peer, 40)),
    ['finished', 'finished', 'left'],
  )
  t.is(health.level, 'finished')
})

test('a run with a budget of tokens has finished once they are spent', t => {
  const verdictOf = (tokens: number) => {
    const source = sourceOf([...recorded(10, () => false), ...['anna', 'ben', 'carl'].map(by => stopped(by, 10))])
    const context = viewContext({ specification: parseSpecification(`tokens: ${tokens}`), nameOf: by => by })
    return swarmState(source.timeline.head, BEGIN + 11_000, context).health.sentence
  }
  const each = stepEvent({ step: 10 }).tokens
  t.is(verdictOf(3 * each), 'Finished: 3 peers, 10 steps')
  t.is(verdictOf(6 * each), 'Stopped: 3 peers, 50% of the tokens')
})

test('the result of a finished run leaves out a peer that was lost', t => {
  const evaluation = (by: string, second: number, loss: number): Recorded => ({
    ...{ type: 'evaluation', step: second, loss, metrics: {}, tokens: 0, by },
    time: BEGIN + 1000 * second,
  })
  const early = recorded(40, (peer, s) => peer === 'anna' && s > 1)
  const ends = ['ben', 'carl'].flatMap(by => [evaluation(by, 40, 5), stopped(by, 40)])
  const source = sourceOf([evaluation('anna', 0, 8), ...early, ...ends])
  t.is(swarmState(source.timeline.head, BEGIN + 99_000, viewContext(source)).totals.validationLoss, 5)
})

test('a finished run shows the validation losses of its report, which are the same in every directory', t => {
  const report = largeReport(2)
  const sites = report.sites.map((site, i) => ({ ...site, id: ['ben', 'carl'][i]! }))
  const told: Recorded = { ...report, sites, type: 'report', omitted: 0, by: 'ben', time: BEGIN + 40_000 }
  const source = sourceOf([...recorded(40, () => false), told, ...['anna', 'ben', 'carl'].map(by => stopped(by, 41))])
  const { totals } = swarmState(source.timeline.head, BEGIN + 99_000, viewContext(source))
  t.is(totals.validationLoss, (sites[0]!.after!.loss! + sites[1]!.after!.loss!) / 2)
})

test('a peer that comes back clears its alert, and the history keeps it at every later moment', async t => {
  const source = sourceOf(recorded(60, (peer, s) => peer === 'anna' && s > 20 && s < 40))
  const context = viewContext(source)
  const historyAt = async (second: number) => {
    const at = BEGIN + 1000 * second
    const { swarm } = await source.timeline.playback(at, signal)
    return alertHistory(swarm, at, context).alerts.map(({ kind, peer, since, until }) => ({
      ...{ kind, peer },
      since: (since - BEGIN) / 1000,
      until: until && (until - BEGIN) / 1000,
    }))
  }
  const lost = { kind: 'peer-lost', peer: 'anna', since: 20 }
  t.deepEqual(await historyAt(22), [])
  t.deepEqual(await historyAt(35), [{ ...lost, until: null }])
  t.deepEqual(await historyAt(59), [{ ...lost, until: 40 }])
  t.deepEqual(alertHistory(source.timeline.head, BEGIN + 60_000, context).alerts.length, 1)
})

test('an alert keeps its id as long as it stands, and a second loss is another', t => {
  const events = recorded(60, (peer, s) => peer === 'anna' && ((s > 10 && s < 30) || s > 40))
  const idsAt = (second: number) => {
    const source = sourceOf(events.filter(({ time }) => time <= BEGIN + 1000 * second))
    return swarmState(source.timeline.head, BEGIN + 1000 * second, viewContext(source)).alerts.map(({ id }) => id)
  }
  t.deepEqual(idsAt(25), [`peer-lost:anna:${BEGIN + 10_000}`])
  t.deepEqual(idsAt(29), idsAt(25))
  t.deepEqual(idsAt(39), [])
  t.deepEqual(idsAt(58), [`peer-lost:anna:${BEGIN + 40_000}`])
})
