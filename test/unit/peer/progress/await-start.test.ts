import test from 'ava'
import { silentTelemetry } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { awaitQuorum } from '../../../../src/peer/progress/await-start.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

function awaitTwenty(scope: string, heard: number): Promise<void> {
  const peers = () => Array.from({ length: heard }, () => ({ state: 'connecting', step: 0 }))
  const member = { membership: { peers, update() {} }, progress: { step: 0 } }
  const specification = parseSpecification(`heartbeat: {scope: ${scope}}`)
  const init = { specification, quorum: 20, waitTimeout: 0, isOver: () => false, waiting: { set() {} } }
  const components = { clock: systemClock, telemetry: silentTelemetry }
  return awaitQuorum(components as never, member as never, init as never, new AbortController().signal)
}

test('a peer that hears only its neighbours waits for no more than it can hear', async t => {
  await t.notThrowsAsync(awaitTwenty('neighbours', 8))
  await t.throwsAsync(awaitTwenty('neighbours', 7), { code: 'TIMED_OUT' })
  await t.throwsAsync(awaitTwenty('swarm', 8), { code: 'TIMED_OUT' })
})
