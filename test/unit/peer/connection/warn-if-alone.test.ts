import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/telemetry.ts'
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
