import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import type { Clock } from '../../../../src/core/time/clock.ts'
import { Company } from '../../../../src/web/peer/company.ts'

const live = (count: number): TelemetryEvent => ({ type: 'membership', change: 'left', peer: 'ada', live: count })

const sharedWith = (...peers: string[]): TelemetryEvent => ({
  ...{ type: 'result', model: '', finalMean: true, notSharedWith: [], missing: [], remedy: null },
  sharedWith: peers.map(peer => ({ peer, name: peer })),
})

/** Returns a page's company after these events, when every wait that they began has ended. */
async function after(inviter: 'training' | 'lingering', ...events: TelemetryEvent[]): Promise<Company> {
  const sleep: Clock['sleep'] = (_, signal) => Promise.resolve().then(() => signal?.throwIfAborted())
  const company = new Company({ sleep }, 'ada')
  company.receive('ada', { state: inviter })
  company.receive('ada', { state: 'leaving' })
  for (const event of events) company.record(event)
  await new Promise(resolve => setImmediate(resolve))
  return company
}

test('a page stops training once it stays alone, but not if a peer returns or the run is ending', async t => {
  const alone = await after('training', live(1))
  t.true(alone.deserted.aborted)
  t.throws(() => alone.outcome(), { code: 'PEER_UNREACHABLE' })
  t.false((await after('training', live(1), live(2))).deserted.aborted)
  t.false((await after('lingering', { type: 'state', state: 'lingering' }, live(1))).deserted.aborted)
})

test("a page's model is the run's only if those that finished hold it too", async t => {
  const best: TelemetryEvent = { type: 'report', model: '', bestModel: 'b', stoppedAt: null, sites: [], omitted: 0 }
  t.is((await after('lingering', sharedWith('ada'))).outcome(), 'shared')
  t.is((await after('training', sharedWith('ben'))).outcome(), 'shared', 'the inviter had left the run to others')
  t.is((await after('lingering', sharedWith('ada'), best)).outcome(), 'earlier')
  t.is((await after('training', sharedWith())).outcome(), 'apart')
  t.is((await after('lingering', sharedWith('page'))).outcome(), 'apart')
  t.is((await after('lingering', live(1))).outcome(), 'apart')
})
