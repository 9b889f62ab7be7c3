import test from 'ava'
import type { Trainer } from '../../../../../src/compute/trainer/trainer.ts'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { layoutParameters } from '../../../../../src/core/model/layout.ts'
import type { SliceHost, StageHost } from '../../../../../src/core/model/shard-host.ts'
import { adviseForm } from '../../../../../src/peer/shards/placement/advise-form.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { stepEvent } from '../../../run/records/events.ts'

const layout = layoutParameters([{ name: 'w', shape: [1000], part: 'w' }])
/** Two stages with parameters, gradients and two moments. */
const BYTES = 2 * 4 * 4000

const stage = { layouts: [layout, layout] } as unknown as StageHost

/** Steps that compute for so many of their 100 ms. */
const steps = (stepMs: number, length = 100) => Array.from({ length }, () => stepEvent({ stepMs, wallMs: 100 }))

function warningsOf(
  memory: number,
  run: readonly TelemetryEvent[],
  part: Partial<Pick<Trainer, 'stage' | 'slice'>> = {},
): string[] {
  const events: TelemetryEvent[] = []
  const telemetry = { record: (event: TelemetryEvent) => events.push(event) }
  const trainer = { layout, ...part }
  const advised = adviseForm({ telemetry, trainer }, parseSpecification('{}'), memory)
  for (const event of run) advised.record(event)
  return events.flatMap(event => (event.type === 'warning' ? event.message : []))
}

test('a peer learns once that the whole model would train twice as fast, if it has room for it', t => {
  const [warning, ...others] = warningsOf(BYTES, steps(40), { stage })
  t.regex(warning!, /This peer waits for others 60% of the time: without `stages`/)
  t.deepEqual(others, [])
  t.deepEqual(warningsOf(BYTES, steps(60), { stage }), [])
  t.deepEqual(warningsOf(BYTES - 1, steps(40), { stage }), [])
  const slice = { layouts: [layout, layout] } as unknown as SliceHost
  t.regex(warningsOf(BYTES, steps(40), { slice }).join(), /without `slices`/)
  t.deepEqual(warningsOf(BYTES - 1, steps(40), { slice }), [])
})

for (const [name, run, shares] of [
  ['a link that gets slow late warns once', [steps(90), steps(30)], ['70%']],
  ['a link that recovers and gets slow again warns again', [steps(30), steps(90, 90), steps(20)], ['70%', '80%']],
  ['a link near the limit warns once', [steps(45), steps(55), steps(45)], ['55%']],
  ['the first steps, which fill the pipeline, do not warn', [steps(0, 10), steps(55)], []],
  ['one long pause does not warn', [steps(90), [stepEvent({ stepMs: 90, wallMs: 60_000 })], steps(90)], []],
] as const) {
  test(name, t => {
    const warned = warningsOf(BYTES, run.flat(), { stage }).map(warning => warning.match(/\d+%/)?.[0])
    t.deepEqual(warned, [...shares])
  })
}

test('a peer without room for the model learns of stages', t => {
  t.regex(warningsOf(10_000, steps(90)).join(), /needs 16 kB and this machine has 10 kB: a run with `stages`/)
  t.deepEqual(warningsOf(BYTES, steps(10)), [])
})
