import test from 'ava'
import { LateJoin } from '../../../../src/peer/progress/late-join.ts'

function warningsOf({ done = 0.25, first = 7, last = 1.5, others = [1, 1, 1e-9] }): string[] {
  const warnings: string[] = []
  const late = new LateJoin({
    telemetry: { record: event => void (event.type === 'warning' && warnings.push(event.message)) },
    othersLosses: () => others,
  })
  late.onJoined(done)
  for (let step = 0; step < 30; step++) late.onStep(step < 5 ? first : last)
  late.onFinished()
  late.onFinished()
  return warnings
}

test('a late site is told once that the model has not learned its new data', t => {
  const [warning, ...more] = warningsOf({})
  t.regex(warning!, /joined at 25% .* ends at 1\.50, and the others' at 1\.00/)
  t.deepEqual(more, [])
})

test('a site that came in time, has like data, has caught up or cannot compare is not too late', t => {
  for (const healthy of [
    { done: 0.05 },
    { first: 1.5 },
    { last: 1.1 },
    { last: 0.5, others: [0.3] },
    { others: [] },
    { others: [-1] },
  ])
    t.deepEqual(warningsOf(healthy), [])
})
