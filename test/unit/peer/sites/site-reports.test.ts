import test, { type ExecutionContext } from 'ava'
import * as z from 'zod'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { receiveMessage, sendMessage } from '../../../../src/network/messages.ts'
import { SITE_PROTOCOL, type SiteReport } from '../../../../src/peer/member/site-report.ts'
import { SiteReports } from '../../../../src/peer/sites/site-reports.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const { signal } = new AbortController()
const at = (step: number): SiteReport => ({ version: 1, plan: { steps: 9 }, progress: { step } })
const vitals = { steps: 4, readings: [] }
const REPORTS: SiteReport[] = [
  { ...at(1), vitals, dropped: ['x'] },
  { ...at(2), vitals, dropped: ['y'] },
  { ...at(3), vitals },
  { ...at(4), vitals, dropped: ['y'] },
]

/** Site a, which `publishAll` takes through `REPORTS`, and the components of site b. */
async function twoSites(t: ExecutionContext) {
  const [network, clock] = [memoryNetwork(), virtualClock()]
  const [a, b] = [network.transport('a'), network.transport('b')]
  let own = REPORTS[0]!
  const reports = new SiteReports({ transport: a, clock, run: 'run', own: () => own, onReport() {} })
  t.teardown(() => reports.stop())
  for (const each of [a, b, reports]) await each.start()
  await b.dial('/memory/a', signal)
  const publishAll = async (): Promise<void> => {
    await clock.advance(100)
    for (own of REPORTS.slice(1)) {
      reports.publish()
      await clock.advance(100)
    }
  }
  return { publishAll, transport: b, clock, run: 'run', own: () => at(0) }
}

async function onTheWire(t: ExecutionContext): Promise<unknown[]> {
  const { transport, publishAll } = await twoSites(t)
  const channel = await transport.open('a', SITE_PROTOCOL.id, signal)
  await sendMessage(channel, { run: 'run', follow: true, report: at(0) }, signal)
  const messages = Array.fromAsync(REPORTS, () => receiveMessage(channel, z.unknown(), signal))
  await publishAll()
  return await messages
}

test('a follower rebuilds each report, also when fields come and go', async t => {
  const sites = await twoSites(t)
  const heard: SiteReport[] = []
  const follower = new SiteReports({ ...sites, onReport: (_, report) => void heard.push(report) })
  t.teardown(() => follower.stop())
  follower.follow(['a'])
  await sites.publishAll()
  t.deepEqual(heard, REPORTS)
})

test('unchanged fields are only named', async t => {
  t.deepEqual((await onTheWire(t))[1], { ...at(2), dropped: ['y'], same: ['vitals'] })
})
