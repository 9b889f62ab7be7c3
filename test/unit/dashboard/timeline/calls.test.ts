import test from 'ava'
import type { CallsEvent, Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import type { Observation } from '../../../../src/dashboard/timeline/observation.ts'
import { thresholdsFor } from '../../../../src/dashboard/view/alerts.ts'
import { swarmState } from '../../../../src/dashboard/view/swarm-state.ts'
import { STATUS_VERSION } from '../../../../src/network/membership/status.ts'

const context = {
  nameOf: (peer: string) => peer,
  timeoutMs: 5000,
  totalSteps: 60,
  thresholds: thresholdsFor(undefined),
}
const time = 1_700_000_000_000

const sent: Recorded<CallsEvent> = {
  ...{ type: 'calls', role: 'initiator', by: 'a', partner: 'b', shard: 'stage-1', time },
  ...{ ms: [10, 30], failed: 1, bytesSent: 100, bytesReceived: 50 },
}
const answered: Recorded<CallsEvent> = {
  ...{ ...sent, role: 'responder', by: 'b', partner: 'a', time: time + 1 },
  ...{ ms: [8, 28], failed: 0, bytesSent: 50, bytesReceived: 100 },
}

function shown(observations: readonly Observation[]) {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'test' })
  for (const observation of observations) source.write(observation as Recorded)
  const [edge] = swarmState(source.timeline.head, time + 10, context).edges
  const bytesSent = swarmState(source.timeline.head, time + 10, context).peers.map(peer => peer.bytesSent)
  return { edge, bytesSent, exchanges: source.timeline.recent.exchanges.all() }
}

test('micro-batches that one peer passes to another are one pulse and one edge, whoever recorded them', t => {
  for (const observations of [[sent, answered], [sent]]) {
    const { edge, exchanges } = shown(observations)
    t.like(edge, { a: 'a', b: 'b', calls: 2, callMs: 20, bytes: 150, ok: 0, failed: 0, roundTripMs: null })
    t.is(exchanges.length, 1)
    t.like(exchanges[0], { kind: 'calls', from: 'a', to: 'b', shard: 'stage-1', outcome: 'ok', ms: 20, bytes: 150 })
  }
  t.deepEqual(shown([sent, answered]).bytesSent, [100, 50])
  const { edge, exchanges } = shown([answered])
  t.like(edge, { calls: 2, callMs: 18, bytes: 150 })
  t.like(exchanges[0], { kind: 'calls', from: 'a', to: 'b' })
})

test('heartbeats tell of them too', t => {
  const heartbeat = (by: string, calls: object[]): Observation =>
    ({
      type: 'heartbeat',
      by,
      time,
      status: {
        ...{ version: STATUS_VERSION, sequence: 1, startedAt: 0, state: 'training', shards: ['stage-0'], step: 1 },
        ...{ tokens: 1, loss: 1, staleness: 0, tokensPerSecond: 1, backend: 'cpu', addresses: [], calls },
      },
    }) as Observation
  const reported = {
    partner: 'b',
    shard: 'stage-1',
    ago: 5,
    ok: 3,
    ms: 1e300,
    failed: 0,
    bytesSent: 1,
    bytesReceived: 2,
  }
  const { edge, bytesSent, exchanges } = shown([
    heartbeat('b', []),
    heartbeat('a', [reported, { ...reported, partner: 'nobody' }]),
  ])
  t.like(edge, { a: 'a', b: 'b', calls: 3, bytes: 3 })
  t.deepEqual(bytesSent, [2, 2], 'a sent one byte in each of its calls')
  t.true(
    exchanges.every(({ ms }) => ms <= 86_400_000),
    'untrusted input',
  )
})
