import test from 'ava'
import { outcomeOf } from '../../../../src/cli/results/demo-outcome.ts'
import { renderStatus } from '../../../../src/cli/results/render-status.ts'
import { plainPaint } from '../../../../src/cli/terminal/line.ts'
import { plainView } from '../../../../src/cli/terminal/peer-view.ts'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { boundFigure, periodFigure, swarmFigures } from '../../../../src/dashboard/page/figures.ts'
import { emptySwarm, observe } from '../../../../src/dashboard/timeline/swarm-record.ts'
import { swarmState } from '../../../../src/dashboard/view/swarm-state.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { watchedSwarm } from '../../../support/large-swarm.ts'
import { atSecond, imageRun, pipelineRun, SITES } from '../../../support/recorded-runs.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

function statusOf({ view, source }: ReturnType<typeof imageRun>): string {
  const size = { columns: 200, rows: 100, paint: plainPaint }
  return renderStatus(view.info(), view.state(), source.timeline.curves(), size).join('\n')
}

test('the figures say whether a run learns, who is slow and when it ends', t => {
  const { view, source } = imageRun()
  t.like(swarmFigures(view.state().totals), {
    metric: { title: 'accuracy', value: '82%', note: 'from 4%' },
    slowest: { value: 'peer-c', note: '25% as fast' },
    timeLeft: { value: '1 min 0 s', note: '40% done' },
  })
  const { values } = source.timeline.curves().metrics!.find(({ name }) => name === 'accuracy')!
  t.is(values.at(-1)!.toFixed(2), '0.82')
})

test("a late joiner's first evaluation is not the starting model's", t => {
  const late = { type: 'evaluation', step: 30, tokens: 1, loss: 0.1, metrics: { accuracy: 0.9 } } as const
  const { view } = imageRun([{ ...late, by: 'peer-d', time: atSecond(40) }])
  t.like(swarmFigures(view.state().totals), { validationLoss: { note: 'from 3.0000' }, metric: { note: 'from 4%' } })
})

test('a bound on staleness and the period of gossipsub have figures, which other runs lack', t => {
  const { view } = imageRun()
  const { totals, peers } = view.state()
  const runWith = (averaging: object) => ({ ...view.info(), specification: { averaging } })
  const exchanges = { tried: 9, ok: 6, failed: { 'too-stale': 3 } }
  t.like(boundFigure(runWith({ staleness: { policy: 'bounded', bound: 1 } }), { ...totals, exchanges }), {
    value: '1 step',
    note: 'refused 3 of 9',
  })
  const publishing = peers.map((peer, i) => ({ ...peer, exchangePeriod: [100, 8, 20][i]! }))
  t.like(periodFigure(runWith({ algorithm: 'fragments' }), publishing), {
    value: '20 steps',
    note: 'rarest peer: 100 steps',
  })
  t.deepEqual([boundFigure(view.info(), totals), periodFigure(view.info(), publishing)], [undefined, undefined])
})

test('heartbeats alone tell who is slow and when the run ends', t => {
  const { view } = watchedSwarm(100, 130)
  const { swarm, at } = view.latest()
  const { totals, peers } = swarmState(swarm, at, { ...view.context(), totalSteps: 1000 })
  const { step } = peers.find(({ name }) => name === 'site-9')!
  t.like(totals, { slowest: { name: 'site-9' }, millisecondsLeft: (1000 * (1000 - step) * 512) / 102 })
})

test("terminals count images, and print the dashboard's loss", t => {
  const run = imageRun()
  t.regex(statusOf(run), /^averaging: pairwise$.*^accuracy +82% .*^images\/s +96 /ms)
  t.notRegex(statusOf(run), /token/)
  const lines: string[] = []
  const specification = parseSpecification('model: {kind: mlp}\ndata: {kind: images, images: digits}')
  const log = plainView(line => lines.push(line), { shape: 'peer', specification })
  for (const event of run.events.filter(({ by }) => by === SITES[0])) log.write(event)
  log.stop()
  t.regex(lines.at(-1)!, new RegExp(`loss ${run.view.state().peers[0]!.loss!.toFixed(4)} .* 32 images/s`))
})

test("a finished run has the speed, the consensus distance and the share of training of the demo's summary", t => {
  const result = { model: 'a', finalMean: true, sharedWith: [], notSharedWith: [], missing: [], remedy: null }
  const time = atSecond(50)
  const { view } = imageRun([
    stepEvent({ time, step: 41, tokens: 32 * 41, wallMs: 10_000 }),
    ...SITES.flatMap((by, i): Recorded[] => [
      { type: 'final-mean', peers: 3, distance: i + 1, before: 1, after: 1, by, time },
      { type: 'result', ...result, by, time },
      { type: 'state', state: 'stopped', by, time },
    ]),
  ])
  const measured = { averaged: 1, perPeer: [1, 1, 1], consensusDistance: 0 }
  const summaries = SITES.map(id => view.latest().swarm.peers.get(id)!.summary!)
  const demo = outcomeOf(summaries, { parameters: 1, wallSeconds: 1, start: measured, end: measured })
  t.like(view.state().totals, {
    meanTokensPerSecond: demo.tokensPerSecond.total,
    consensusDistance: demo.consensusDistance.end,
    trainingShare: demo.trainingShare,
  })
})

test('the curve of the consensus distance ends at the distance of the final mean, and not at zero', t => {
  const { source } = imageRun(
    SITES.flatMap((by, i): Recorded[] => [
      exchangeEvent({ by, time: atSecond(45), id: by, partner: SITES[(i + 1) % 3]!, shard: 'all', distance: 0 }),
      { type: 'final-mean', peers: 3, distance: 0.25, before: 1, after: 1, by, time: atSecond(46) },
    ]),
  )
  const values = source.timeline.curves().swarm.consensusDistance.filter(value => value !== null)
  t.is(values.at(-1)!.toFixed(6), '0.250000')
  t.false(values.includes(0))
})

test("a peer's period grows while no exchange comes", t => {
  const periodAt = (step: number) => {
    const { view } = imageRun([stepEvent({ by: SITES[0], time: atSecond(41), step, tokens: 32 * step })])
    return view.state().peers[0]!.exchangePeriod!
  }
  t.true(periodAt(400) > 5 * periodAt(41))
})

test('what a bound on staleness refuses raises an alert only if it is most exchanges', t => {
  const alertsAfter = (outcome: 'too-stale' | 'broken', count: number) => {
    const failures = SITES.flatMap((by, i) =>
      Array.from({ length: count }, (_, k) =>
        exchangeEvent({ by, time: atSecond(41), id: `${by} late ${k}`, partner: SITES[(i + 1) % 3]!, outcome }),
      ),
    )
    return imageRun(failures)
      .view.state()
      .alerts.map(({ kind }) => kind)
  }
  t.deepEqual(alertsAfter('too-stale', 8), [])
  t.deepEqual(alertsAfter('broken', 8), ['exchange-success-low'])
  t.deepEqual(alertsAfter('too-stale', 24), ['exchange-success-low'])
})

test('a pipeline shows busy shares and link rates in place of exchanges', t => {
  const text = statusOf(pipelineRun())
  t.regex(text, /^3 stages$.*^slowest +peer-b +60% busy$.*^busy share +20% +stage-0 at peer-a$/ms)
  t.regex(text, /^link rate +2\.00 kB\/s +peer-a ↔ peer-b\n +4\.00 kB\/s +peer-b ↔ peer-c$/m)
  t.notRegex(text, /^(exchanges|staleness|consensus)/m)
})

test("a peer's warning takes the headline for a minute", t => {
  const after = (reason: string, seconds: number): string =>
    imageRun([{ type: 'warning', reason, message: 'Look', by: SITES[1], time: atSecond(40 - seconds) }]).view.state()
      .health.sentence
  t.deepEqual(
    [imageRun().view.state().health.sentence, after('relayed', 10), after('relayed', 70), after('form', 70)],
    ['Healthy', 'Warning from peer-b since {since}', 'Healthy', 'Warning from peer-b since {since}'],
  )
})

test("one site's records give the bytes per image that all sites' records give", t => {
  const { view, events } = imageRun()
  const own = emptySwarm()
  for (const event of events.filter(({ by }) => by === SITES[0])) observe(own, event)
  const heard = { step: 40, tokens: 32 * 40, loss: 1, staleness: 1, tokensPerSecond: 32, backend: 'cpu' }
  for (const peer of SITES.slice(1))
    observe(own, { ...heard, type: 'status', state: 'training', peer, by: SITES[0], time: atSecond(40) })
  t.is(swarmState(own, atSecond(40), view.context()).totals.bytesPerToken, view.state().totals.bytesPerToken)
})
