import test from 'ava'
import { peerTable } from '../../../../src/cli/terminal/render-swarm.ts'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { peerFacts } from '../../../../src/dashboard/page/facts.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { recordedSchema } from '../../../../src/run/records/event-schema.ts'

/** Returns the state and step of each peer in the terminal and on the page, from the records of site a alone. */
function shownAfter(...events: TelemetryEvent[]) {
  const clock = { ...systemClock, date: () => 1000 }
  const source = new LiveSource({ clock }, { kind: 'local', name: 'test' })
  const start: TelemetryEvent[] = [
    { type: 'peer', name: 'a' },
    { type: 'state', state: 'training' },
    { type: 'membership', change: 'joined', peer: 'b', live: 2 },
  ]
  for (const event of [...start, ...events]) source.write(recordedSchema.parse({ ...event, by: 'a', time: 1000 }))
  const state = new RunView({ clock, source }, { version: 'test' }).state()
  const rows = peerTable(state, 200).map(row => row.map(({ text }) => text.trim()).filter(Boolean))
  const facts = state.peers.map(peer => new Map(peerFacts(peer, { now: 1000, finalStep: 100 })))
  return {
    terminal: rows.slice(1).map(row => row.slice(0, 3).join(' ')),
    page: facts.map(each => [each.get('State'), each.get('Step')]),
  }
}

const stopped: TelemetryEvent = { type: 'state', state: 'stopped' }
const statusAt = (step: number): TelemetryEvent => ({
  ...{ type: 'status', peer: 'b', state: 'training', step, tokens: step },
  ...{ loss: 2, staleness: 0, tokensPerSecond: 1, backend: 'cpu' },
})

test('an interrupted site does not claim that its partner has left, or has made no step', t => {
  t.deepEqual(shownAfter(stopped), {
    terminal: ['a left 0', 'b unknown -'],
    page: [
      ['left', '0'],
      ['unknown', undefined],
    ],
  })
  t.is(shownAfter(statusAt(0), stopped).terminal[1], 'b unknown -')
  t.is(shownAfter(statusAt(9), stopped).terminal[1], 'b unknown 9')
})

test('a partner that announced its departure has left', t => {
  const { terminal } = shownAfter({ type: 'membership', change: 'left', peer: 'b', live: 1 }, stopped)
  t.deepEqual(terminal, ['a left 0', 'b left -'])
})
