import test from 'ava'
import type { CopyEvent, Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { peerFacts } from '../../../../src/dashboard/page/facts.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { stepEvent } from '../../run/records/events.ts'

test("a peer's card shows the age of its copy of an expert, which grows while renewals fail", t => {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'a run' })
  const { by, time } = stepEvent()
  const after = (event: Recorded) => {
    source.write(event)
    const { peers } = new RunView({ clock: systemClock, source }, { version: 'test' }).state()
    const peer = peers.find(({ id }) => id === by)!
    const facts = new Map(peerFacts(peer, { now: time, finalStep: 100 }))
    return [peer.copyAge, facts.get('Steps between copies of an expert')]
  }
  const afterCopy = (shard: string, outcome: CopyEvent['outcome'], age: number) =>
    after({ type: 'copy', by, time, partner: 'host', shard, outcome, age, ms: 1 })

  t.deepEqual(after(stepEvent()), [null, undefined])
  t.deepEqual(afterCopy('expert-1', 'ok', 25), [25, '25'])
  t.deepEqual(afterCopy('expert-1', 'timed-out', 50), [50, '50'])
  t.deepEqual(afterCopy('expert-2', 'busy', 30), [50, '50'])
  t.deepEqual(afterCopy('expert-2', 'ok', 35), [35, '35'], 'the latest renewal counts, of any expert')
})
