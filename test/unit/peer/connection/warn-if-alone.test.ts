import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import type { Member } from '../../../../src/network/membership/membership-view.ts'
import { warnIfAlone } from '../../../../src/peer/connection/warn-if-alone.ts'
import { claim } from '../../../support/liar.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

test('a peer that finds nobody says so, and one with company does not', async t => {
  const other: Member = { ...claim(), peer: 'b', receivedAt: 0 }
  for (const peers of [[], [other]]) {
    const clock = virtualClock()
    const events: TelemetryEvent[] = []
    const telemetry = { record: (event: TelemetryEvent) => void events.push(event) }
    const watching = warnIfAlone(
      { clock, telemetry, membership: { peers: () => peers } },
      10,
      new AbortController().signal,
    )
    await clock.advance(9000)
    t.deepEqual(events, [])
    await clock.advance(1000)
    await watching
    t.is(events.length, 1 - peers.length)
  }
})

test('a peer whose only partner leaves again does not doubt the address', async t => {
  const clock = virtualClock()
  const events: TelemetryEvent[] = []
  const peers: Member[] = [{ ...claim(), peer: 'b', receivedAt: 0 }]
  const components = {
    clock,
    telemetry: { record: (event: TelemetryEvent) => void events.push(event) },
    membership: { peers: () => peers },
  }
  const watching = warnIfAlone(components, 10, new AbortController().signal)
  peers.pop()
  await clock.advance(10_000)
  await watching
  t.deepEqual(events, [])
})
