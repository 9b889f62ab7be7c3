import test from 'ava'
import { renderStatus } from '../../../../src/cli/results/render-status.ts'
import { plainPaint } from '../../../../src/cli/terminal/line.ts'
import { metricsPage } from '../../../../src/dashboard/metrics/metrics-page.ts'
import type { Heartbeat } from '../../../../src/dashboard/timeline/observation.ts'
import type { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { siteEvents, siteId, siteStatus, watchedSwarm } from '../../../support/large-swarm.ts'
import { exchangeEvent } from '../../run/records/events.ts'

const statusOf = (view: RunView): string =>
  renderStatus(view.info(), view.state(), view.source.timeline.curves(), {
    columns: 1000,
    rows: Infinity,
    paint: plainPaint,
  }).join('\n')

test('rare heartbeats make no peer lost or an outlier, and the true outliers are named', t => {
  const { view, source } = watchedSwarm(100, 500)
  const { totals, overview, health } = view.state()
  t.like([totals, health], [{ live: 256, bytesPerToken: null }, { level: 'healthy' }])
  t.deepEqual(
    overview!.distributions.flatMap(({ measure, outliers }) => outliers.map(({ name }) => `${measure} ${name}`)),
    ['loss site-7', 'tokensPerSecond site-9', 'step site-9'],
  )
  const { peers, tokensPerSecond } = source.timeline.curves().swarm
  t.is(peers.at(-1), 256)
  t.true(Math.abs(tokensPerSecond[0]! / totals.tokensPerSecond - 1) < 0.1)
  const text = statusOf(view)
  t.regex(text, /up to 3m 5s old.*\nloss +256 .*\nslow +site-9 \(102\).*pairs seen so far/s)
  t.true(text.split('\n').length < 30)
})

test('a peer whose heartbeat went missing is not behind', t => {
  const { view, source, pass } = watchedSwarm(10, 10)
  source.receive(siteId(10), siteStatus(10, 10))
  pass(300)
  for (let i = 11; i < 50; i++) source.receive(siteId(i), siteStatus(i, 310))
  t.deepEqual(
    view.state().overview!.distributions.flatMap(({ outliers }) => outliers),
    [],
  )
})

test('a short look at a large swarm says that it is partial', t => {
  t.regex(statusOf(watchedSwarm(100, 105).view), /Partial view: 7 heard in 5s.*--listen 214/s)
})

test('a suspect is lost unless it answers, a newcomer gets the usual time, and a wait expires', t => {
  const { view, source, pass } = watchedSwarm(0, 30)
  const send = (i: number, more: Partial<Heartbeat['status']>) =>
    source.receive(siteId(i), { ...siteStatus(i, 30), sequence: 1, ...more })
  for (const i of [1, 2]) send(10 + i, { suspect: { peer: siteId(i), sequence: 0 } })
  send(2, {})
  send(13, { suspect: { peer: siteId(2), sequence: 0 } })
  send(100, { intervalMs: 1000 })
  for (let i = 20; i < 40; i++) send(i, { wait: { reason: 'quorum', sites: [], waitedMs: 0 } })
  t.regex(statusOf(view), /^waiting .*site-27 and 12 more$/m)
  pass(40)
  t.deepEqual(
    view.state().alerts.map(({ peer }) => peer),
    [siteId(1)],
  )
  t.notRegex(statusOf(view), /waiting/i)
})

test('metrics and the verdict count every peer', async t => {
  const { view, source, pass } = watchedSwarm(0, 0)
  for (let i = 0; i < 300; i++) source.receive(siteId(i), siteStatus(0, 1))
  pass(600)
  t.regex(view.state().health.sentence, /^300 peers lost/)
  t.is((await metricsPage().text(view)).match(/^murmur_peer_up\{/gm)?.length, 300)
})

test("all peers' records show who is cut off", t => {
  const { view, source } = watchedSwarm(100, 100)
  for (let i = 0; i < 20; i++) source.write(siteEvents(i)[0]!)
  const link = (i: number, outcome: 'ok' | 'broken') =>
    source.write(exchangeEvent({ by: siteId(i), partner: siteId(i + 1), outcome }))
  for (let i = 0; i < 19; i++) link(i, i === 17 ? 'broken' : 'ok')
  t.is(view.state().overview!.topology, '18 pairs in 2 separate groups. Outside the largest: site-18, site-19.')
  link(17, 'ok')
  t.is(view.state().overview!.topology, '19 pairs connect all 20 peers.')
})
