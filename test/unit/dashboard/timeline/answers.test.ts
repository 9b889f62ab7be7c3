import test from 'ava'
import type { AnswerEvent, Recorded } from '../../../../src/core/events/telemetry.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { thresholdsFor } from '../../../../src/dashboard/view/alerts.ts'
import { swarmState } from '../../../../src/dashboard/view/swarm-state.ts'

const context = {
  nameOf: (peer: string) => peer,
  timeoutMs: 5000,
  totalSteps: undefined,
  thresholds: thresholdsFor(undefined),
}
const time = 1_700_000_000_000

const asked: Recorded<AnswerEvent> = {
  ...{ type: 'answer', role: 'initiator', by: 'small', partner: 'large', time, model: 'm', outcome: 'ok' },
  ...{ asked: 5, answered: 20, ms: 300 },
}
const answered: Recorded<AnswerEvent> = { ...asked, role: 'responder', by: 'large', partner: 'small', time: time - 2 }

test('an answer to another peer is one pulse from who asked, and one edge, whoever recorded it', t => {
  for (const observations of [[asked, answered], [asked], [answered]]) {
    const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'test' })
    for (const observation of observations) source.write(observation)
    const { edges } = swarmState(source.timeline.head, time + 10, context)
    t.is(edges.length, 1)
    t.like(edges[0], { a: 'large', b: 'small', answers: 1, calls: 0, ok: 0 })
    const exchanges = source.timeline.recent.exchanges.all()
    t.is(exchanges.length, 1)
    t.like(exchanges[0], { kind: 'answer', from: 'small', to: 'large', shard: 'm', outcome: 'ok', ms: 300 })
  }
})

test('a peer that answers others and trains nothing is healthy', t => {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'test' })
  source.write({ type: 'state', state: 'serving', time, by: 'large' })
  t.is(swarmState(source.timeline.head, time + 10, context).health.sentence, 'Healthy')
})
