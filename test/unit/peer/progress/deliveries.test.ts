import test from 'ava'
import { reportText } from '../../../../src/cli/results/report-tables.ts'
import type { Delivery } from '../../../../src/core/events/delivery.ts'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { createAverager } from '../../../../src/exchange/algorithms/registry.ts'
import type { AveragerFactory } from '../../../../src/exchange/averager.ts'
import type { Status } from '../../../../src/network/membership/status.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { siteReport } from '../../../../src/peer/member/site-report.ts'
import { withReports } from '../../../../src/peer/orders/observed-reports.ts'
import { Deliveries } from '../../../../src/peer/progress/deliveries.ts'
import { Roster } from '../../../../src/peer/sites/roster.ts'
import { SiteReports } from '../../../../src/peer/sites/site-reports.ts'
import { mergeReports } from '../../../../src/peer/training/report/build-report.ts'
import { reportSchema } from '../../../../src/run/records/report-schema.ts'
import { reportPage } from '../../../../src/tasks/report/report-page.ts'
import { runFolder } from '../../../support/run-folder.ts'
import { SwarmInProcess, tinySpecification } from '../../../support/swarm-in-process.ts'

const starved: Delivery = {
  density: 0.0004321,
  period: 4,
  delivered: 0.129,
  lateSteps: 30,
  limit: 'link',
  limitedBy: 'b',
}
const told = { ...starved, density: 0.00043, delivered: 0.12, isLow: true }

/** Site a, which makes a step a second beside b and c. */
function site(delivered: number) {
  let now = 0
  const [events, asked] = [[] as TelemetryEvent[], [] as string[]]
  const common = { self: 'a', clock: { ...systemClock, now: () => now } }
  const roster = new Roster({ ...common, isLive: () => true, isProven: () => true }, { most: 8 })
  for (const peer of ['b', 'c'])
    roster.onStatus(peer, { state: 'training', shards: ['all'], name: `lab-${peer}` } as Status)
  const deliveries = new Deliveries({
    ...common,
    roster,
    telemetry: { record: event => events.push(event) },
    measure: () => ({ ...starved, delivered }),
    publish: () => {},
    ask: peer => asked.push(peer),
  })
  return {
    asked,
    deliver(share: number) {
      delivered = share
    },
    recorded: () => events.flatMap(event => (event.type === 'delivery' ? event.delivery.delivered : [])),
    isLow: () => deliveries.own?.isLow,
    train(steps: number) {
      for (let i = 0; i < steps; i++, now += 1000) deliveries.onStep()
    },
    hear(peer: string, changes: object) {
      roster.onReport(peer, siteReport.parse({ version: 1, plan: {}, delivery: { ...told, ...changes } }))
      deliveries.onReport(peer)
    },
    end() {
      deliveries.onFlushed()
      deliveries.conclude()
    },
  }
}

test('delivery is low only after 100 steps, which begin anew after a rollback', t => {
  const a = site(0.2)
  const lows = [0.2, 0.2, 0.2, Number.NaN, 0.2].map(share => {
    a.deliver(share)
    a.train(40)
    return a.isLow()
  })
  t.deepEqual(lows, [false, false, true, true, false])
})

test('less than half is too little only at the end', t => {
  const lows = [0.25, 0.499, 0.5].map(delivered => {
    const a = site(delivered)
    a.train(200)
    const meanwhile = a.isLow()
    a.end()
    return [meanwhile, a.isLow()]
  })
  t.deepEqual(lows, [
    [false, true],
    [false, true],
    [false, false],
  ])
})

test('every ten seconds a site renews its figures, and asks one that it has not heard', t => {
  const a = site(0.499)
  a.train(30)
  t.deepEqual(
    [a.recorded(), a.asked],
    [
      [0.49, 0.49, 0.49],
      ['b', 'c', 'b'],
    ],
  )
})

test('a flood of reports and invalid figures stay out of the log', t => {
  const a = site(1)
  for (const changes of [{ delivered: 2 }, { limitedBy: '\u001b[2J' }]) a.hear('c', changes)
  for (const delivered of [0.1, 0.2, 0.3]) a.hear('b', { delivered })
  a.end()
  t.deepEqual(a.recorded(), [0.1, 1, 0.3])
})

test('an observer asks sites that keep stepping', async t => {
  const network = memoryNetwork()
  const [own, other] = [network.transport('observer'), network.transport('a')]
  for (const transport of [own, other]) {
    await transport.start()
    t.teardown(() => transport.stop())
  }
  const signal = AbortSignal.timeout(20_000)
  await own.dial('/memory/a', signal)
  const common = { clock: systemClock, run: 'run' }
  const report = { version: 1, plan: {}, delivery: told }
  await new SiteReports({ ...common, transport: other, own: () => report, onReport: () => {} }).start()
  const heard = await new Promise(resolve => {
    signal.addEventListener('abort', () => resolve(undefined))
    const components = { ...common, transport: own, isSparse: true }
    const receive = withReports(components, (_, { delivery }) => delivery && resolve(delivery), signal)
    receive('a', { state: 'joining', step: 0 } as Status)
    receive('a', { state: 'training', step: 1 } as Status)
  })
  t.deepEqual(heard, told)
})

test.serial('a site that delivered little is missing, and all report why', async t => {
  const { text } = await runFolder(t)
  const run = tinySpecification(text, { steps: 20, averaging: { algorithm: 'sparse' }, sites: { pace: 'together' } })
  const delivering =
    (value: Delivery): AveragerFactory =>
    components => {
      const averager = createAverager(run.averaging)(components)
      Object.defineProperty(averager.shared, 'delivery', { value })
      return averager
    }
  const swarm = new SwarmInProcess(t, run)
  const a = await swarm.add('a', { quorum: 2, averager: delivering(starved) })
  const averager = delivering({ ...starved, delivered: 0.9 })
  const b = await swarm.add('b', { quorum: 2, name: 'lab-b', introducer: 'a', dials: ['a'], averager })
  await Promise.all([a.ended, b.ended])
  for (const peer of [a, b]) {
    t.like(peer.all('result')[0]!.missing, [{ peer: 'a', reason: 'not-averaged' }])
    const report = reportSchema.parse(peer.all('report')[0])
    t.regex(reportText(report), /12% .*30 steps +0.043%\n.*30 steps.*\nLittle of.*12% from a\. .*lab-b's link/)
    const named = { ...report, sites: report.sites.map(row => ({ ...row, delivery: { ...told, limitedBy: '<b>' } })) }
    t.regex(reportPage(named, undefined), /&lt;b&gt;/)
    const restarted = { ...report, sites: report.sites.map(({ delivery: _, ...row }) => row) }
    t.deepEqual(mergeReports(report, restarted, 'a').sites[0]!.delivery, told)
  }
})
