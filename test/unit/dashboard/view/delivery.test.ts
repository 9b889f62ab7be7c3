import test from 'ava'
import { renderPeer } from '../../../../src/cli/terminal/render-peer.ts'
import { renderPlain } from '../../../../src/cli/terminal/render-plain.ts'
import { peerTable } from '../../../../src/cli/terminal/render-swarm.ts'
import type { SiteDelivery } from '../../../../src/core/events/delivery.ts'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { metricsPage } from '../../../../src/dashboard/metrics/metrics-page.ts'
import { peerFacts } from '../../../../src/dashboard/page/facts.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { recordedSchema } from '../../../../src/run/records/event-schema.ts'
import { summarize } from '../../../../src/run/records/summary.ts'

const starved: SiteDelivery = {
  density: 0.0004,
  period: 4,
  delivered: 0.12,
  lateSteps: 31,
  limit: 'link',
  limitedBy: 'a',
  isLow: true,
}

const of = (peer: string, changes = {}): TelemetryEvent => ({
  type: 'delivery',
  peer,
  delivery: { ...starved, ...changes },
})

/** From the records of site a alone. */
function viewAfter(...events: TelemetryEvent[]): RunView {
  const clock = { ...systemClock, date: () => 1000 }
  const source = new LiveSource({ clock }, { kind: 'local', name: 'test' })
  const start: TelemetryEvent[] = [
    { type: 'peer', name: 'lab-a' },
    { type: 'state', state: 'training' },
    { type: 'membership', change: 'joined', peer: 'b', live: 2 },
  ]
  for (const event of [...start, ...events]) source.write(recordedSchema.parse({ ...event, by: 'a', time: 1000 }))
  return new RunView({ clock, source }, { version: 'test' })
}

test('a run that delivers too little is never just healthy', t => {
  const verdict = (...events: TelemetryEvent[]): string => {
    const { level, sentence } = viewAfter(...events).state().health
    return `${level}: ${sentence}`
  }
  const text = "Only 12% of b's change delivered, limited by lab-a's link"
  t.is(verdict(of('a', { delivered: 0.2 }), of('b')), `warning: ${text}; 1 more below half`)
  t.is(verdict(of('b', { isLow: false })), 'healthy: Healthy', 'delivery lags in the first steps')
  t.is(verdict(of('b'), of('b', { delivered: 0.5, isLow: false })), 'healthy: Healthy')
  const left = { type: 'membership', change: 'left', peer: 'b', live: 1 } as const
  t.is(verdict(of('b'), left), `healthy: Healthy so far. ${text}`)
  t.is(verdict(of('b'), left, { type: 'state', state: 'stopped' }), `warning: Finished: 2 peers. ${text}`)
})

test('terminal, page and metrics show the share, the density and the limit', async t => {
  const view = viewAfter(of('a'), of('b'))
  const state = view.state()
  const row = peerTable(state, 80).at(-1)!
  t.regex(row.map(({ text }) => text).join(''), /31 steps +0.04%/)
  const summary = summarize(undefined, { ...of('a'), by: 'a', time: 1000 })
  const lines = renderPeer(summary, state, { columns: 80, rows: 24, paint: text => text })
  t.regex(lines.join('\n'), /12% delivered.*density 0.04%.*limited by lab-a's link/)
  t.regex(renderPlain(summary, {}), /12% delivered/)
  t.regex(renderPlain(summarize(undefined, { ...of('a', { isLow: false }), by: 'a', time: 1000 }), {}), /31 steps late/)
  t.regex(peerFacts(state.peers[0]!, { now: 1000, finalStep: 9 }).join(), /arrives,31.*0.04%.*lab-a's link/)
  const metrics = await metricsPage().text(view)
  t.deepEqual(
    metrics
      .match(/(?<=^murmur_peer_)(update|change|link|processor)\w+\{peer="a".*/gm)
      ?.map(line => line.replace(/\{.*\}/, '')),
    [
      'update_density_ratio 0.0004',
      'update_period_steps 4',
      'change_delivered_ratio 0.12',
      'processor_limited 0',
      'link_limited_sites 2',
    ],
  )
})
