import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import type { RunRecord } from '../../../../src/dashboard/api/runs.ts'
import { swarmFigures } from '../../../../src/dashboard/page/figures.ts'
import { RunsDirectory } from '../../../../src/dashboard/runs/runs-directory.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import type { Status } from '../../../../src/network/membership/status.ts'
import { dashboardUnderTest } from '../../../support/dashboard-requests.ts'
import { folderWith } from '../../../support/data-files.ts'
import { GrowingRun } from '../../../support/growing-run.ts'
import { siteStatus } from '../../../support/large-swarm.ts'
import { atSecond } from '../../../support/recorded-runs.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

function watched() {
  const now = { second: 0 }
  const clock = { ...systemClock, date: () => atSecond(now.second) }
  const source = new LiveSource({ clock }, { kind: 'local', name: 'a run' })
  const write = (by: string, ...events: object[]) => {
    for (const event of events) source.write({ ...event, by, time: clock.date() } as Recorded)
  }
  return { now, source, write, view: new RunView({ clock, source }, { version: 'test' }) }
}

const state = (name: string) => ({ type: 'state', state: name })

test('the starting loss and accuracy, and the step, stay when the founder is lost', t => {
  const { now, write, view } = watched()
  const evaluation = (step: number, loss: number) => ({
    type: 'evaluation',
    step,
    loss,
    metrics: { accuracy: 1 / loss },
  })
  write('founder', state('training'), evaluation(0, 5), stepEvent({ step: 50 }))
  for (now.second = 1; now.second < 30; now.second++) write('joiner', evaluation(40, 2), stepEvent({ step: 45 }))
  t.like(view.state().totals, { lost: 1, step: 50, firstValidationLoss: 5, metrics: [{ first: 0.2, last: 0.5 }] })
})

test('a peer that resumes a run has its own step, and no alert about the exchanges of its last session', t => {
  const { now, write, view } = watched()
  for (let step = 1; step <= 100; step++) {
    now.second = step
    write('a', stepEvent({ step }), exchangeEvent({ partner: 'b', outcome: 'broken' }))
    write('b', stepEvent({ step: 2 * step }))
  }
  const kinds = () => view.state().alerts.map(({ kind }) => kind)
  t.true(kinds().includes('exchange-success-low'))
  write('b', state('stopped'))
  write('a', state('stopped'))
  now.second += 720
  write('a', state('starting'), state('training'), stepEvent({ step: 101 }))
  t.is(view.state().totals.step, 101)
  write('b', state('starting'), state('training'))
  t.false(kinds().includes('exchange-success-low'))
})

test('a view by invitation calls its exchanges a sample, and shows a restart as an event and not as speed', t => {
  const { now, source, view } = watched()
  const hear = (changes: Partial<Status>) => {
    now.second++
    source.receive('a', { ...siteStatus(0, 0), intervalMs: undefined, ...changes })
  }
  const train = (step: number, startedAt: number) => hear({ step, tokens: 1000 * step, startedAt })
  for (let step = 1; step <= 50; step++) train(step, 1)
  hear({ state: 'joining', step: 0, tokens: 0, startedAt: 2 })
  t.like(view.state().totals, { step: 50, tokens: 50_000 })
  for (let step = 51; step <= 60; step++) train(step, 2)
  t.is(Math.max(...source.timeline.curves().swarm.tokensPerSecond.map(Number)), 1000)
  t.deepEqual(
    source.timeline.feed(Infinity, 10).entries.map(({ text }) => text),
    ['training at step 51', 'started again: joining', 'first heard: training'],
  )
  const { exchanges, bytesPerToken } = swarmFigures(view.state().totals)
  for (const figure of [exchanges, bytesPerToken]) t.regex(figure!.note, /^a sample: /)
})

test('runs of equal traffic compare as equal, however rarely they exchange', async t => {
  const [folder, now] = [folderWith({}), { time: atSecond(0) }]
  for (const [id, exchangeEvery] of Object.entries({ a: 1, b: 30 }))
    new GrowingRun(join(folder, id), now, { id, exchangeEvery }).start().train(60).stop()
  const { ask } = await dashboardUnderTest(t, new RunsDirectory({ clock: systemClock }, folder))
  const [bytesSent, bytesPerToken] = [3 * 60 * 2000, 2000 / 64]
  for (const id of ['a', 'b']) {
    const { curves } = JSON.parse((await ask(`/api/runs/record?run=${id}`)).body) as RunRecord
    t.is(curves.bytesSent, bytesSent)
    t.is(curves.swarm.bytesPerToken.at(-1), bytesPerToken)
    t.is(Math.max(...curves.swarm.bytesPerToken.map(Number)), bytesPerToken, 'no point of the chart is above it')
    t.like(JSON.parse((await ask(`/run/${id}/api/state`)).body).totals, { bytesSent, bytesPerToken })
  }
})

test('a demo in the list has its bootstrap node, also under the name of its first peer', async t => {
  const [folder, now] = [folderWith({}), { time: atSecond(0) }]
  for (const id of ['a', 'b']) new GrowingRun(join(folder, id), now, { id }).start().train(2).stop()
  for (const name of ['bootstrap.key', 'run.yaml']) writeFileSync(join(folder, 'a', name), '')
  const { ask } = await dashboardUnderTest(t, new RunsDirectory({ clock: systemClock }, folder))
  for (const id of ['a', 'a%2Fanna'])
    t.like(JSON.parse((await ask(`/run/${id}/api/run`)).body), { title: 'a', hasBootstrapNode: true })
})
