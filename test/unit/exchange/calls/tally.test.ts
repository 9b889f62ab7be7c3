import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { CallTally } from '../../../../src/exchange/calls/tally.ts'

test('calls are recorded once a second for each peer, with the time of each', t => {
  const events: TelemetryEvent[] = []
  let now = 0
  const stopping = new AbortController()
  const telemetry = { record: (event: TelemetryEvent) => events.push(event) }
  const components = { clock: { now: () => now }, telemetry, stopping: stopping.signal }
  const tally = new CallTally(components, { role: 'initiator', shard: 'stage-1' })
  const bytes = { bytesSent: 3, bytesReceived: 5 }
  tally.add('a', { ms: 7, ...bytes })
  now = 400
  tally.add('b', { ms: 8, ...bytes })
  tally.add('a', bytes)
  t.deepEqual(events, [])
  now = 1000
  tally.add('a', { ms: 9, ...bytes })
  const common = { type: 'calls', role: 'initiator', shard: 'stage-1' } as const
  const ofA = { ...common, partner: 'a', ms: [7, 9], failed: 1, bytesSent: 9, bytesReceived: 15 }
  t.deepEqual(events.splice(0), [ofA])
  now = 1400
  tally.add('a', { ms: 1, ...bytes })
  t.deepEqual(events.splice(0), [{ ...common, partner: 'b', ms: [8], failed: 0, ...bytes }])
  for (let i = 0; i < 63; i++) tally.add('a', { ms: i, ...bytes })
  t.is(events.splice(0).length, 1, 'many calls are recorded sooner')
  tally.add('a', { ms: 2, ...bytes })
  tally.add('b', { ms: 3, ...bytes })
  t.deepEqual(events, [])
  stopping.abort()
  const last = [
    { ...common, partner: 'a', ms: [2], failed: 0, ...bytes },
    { ...common, partner: 'b', ms: [3], failed: 0, ...bytes },
  ]
  t.deepEqual(events.splice(0), last, 'so are those before the peer stops')
  tally.add('a', { ms: 2, ...bytes })
  t.deepEqual(events, last.slice(0, 1), 'and those after it')
})
