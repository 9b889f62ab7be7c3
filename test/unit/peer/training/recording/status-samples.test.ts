import test from 'ava'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import type { Status } from '../../../../../src/network/membership/status.ts'
import { StatusSamples } from '../../../../../src/peer/training/recording/status-samples.ts'

const status: Status = {
  ...{ version: 3, sequence: 1, startedAt: 0, state: 'training', shards: ['all'], step: 3, tokens: 30, loss: 2 },
  ...{ staleness: 1, tokensPerSecond: 9, backend: 'cpu', name: 'anna', addresses: ['/ip4/127.0.0.1/tcp/1'] },
}

/** What four hours of heartbeats every two seconds come to. */
function hoursOf(peers: number): TelemetryEvent[] {
  const events: TelemetryEvent[] = []
  let now = 0
  const samples = new StatusSamples({ telemetry: { record: event => events.push(event) }, clock: { now: () => now } })
  for (; now < 14_400_000; now += 2000) for (let i = 0; i < peers; i++) samples.receive(`12D3KooW${i}`, status)
  return events
}

test('statuses are recorded every ten seconds, and seldomer the more peers there are', t => {
  const few = hoursOf(1)
  t.is(few.length, 1440)
  t.deepEqual(few[0], {
    ...{ type: 'status', peer: '12D3KooW0', name: 'anna', state: 'training', step: 3, tokens: 30, loss: 2 },
    ...{ staleness: 1, tokensPerSecond: 9, backend: 'cpu' },
  })
  t.true(hoursOf(255).length <= 7200 + 255)
})

test('peers that have fallen silent make the records of others no rarer, and room for new ones', t => {
  const recorded: string[] = []
  let now = 0
  const telemetry = { record: (event: TelemetryEvent) => event.type === 'status' && recorded.push(event.peer) }
  const samples = new StatusSamples({ telemetry, clock: { now: () => now } })
  const count = (peer: string) => recorded.filter(each => each === peer).length
  for (let i = 0; i < 5000; i++) samples.receive(`gone-${i}`, status)
  for (; now < 3_600_000; now += 2000) samples.receive('anna', status)
  t.true(count('anna') > 290)
})

test('the statuses at the first step, after the last one and on leaving are recorded at once, each once', t => {
  const events: TelemetryEvent[] = []
  const samples = new StatusSamples({ telemetry: { record: event => events.push(event) }, clock: { now: () => 0 } })
  const states = ['joining', 'training', 'lingering', 'training', 'lingering', 'leaving', 'leaving', 'joining'] as const
  for (const [step, state] of states.entries()) samples.receive('anna', { ...status, state, step })
  t.deepEqual(
    events.map(event => event.type === 'status' && [event.state, event.step]),
    [
      ['joining', 0],
      ['training', 1],
      ['lingering', 2],
      ['leaving', 5],
      ['joining', 7],
    ],
  )
})

test('hosted experts and stages are recorded, unless their list is long', t => {
  const recorded: unknown[] = []
  const telemetry = { record: (event: TelemetryEvent) => event.type === 'status' && recorded.push(event.shards) }
  const samples = new StatusSamples({ telemetry, clock: { now: () => 0 } })
  const hosted = [['trunk', 'expert-1'], ['stage-1'], new Array<string>(64).fill('expert-1')]
  for (const [i, shards] of hosted.entries()) samples.receive(`peer-${i}`, { ...status, shards })
  t.deepEqual(recorded, [hosted[0], hosted[1], undefined])
})
