import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { PaceNotice } from '../../../../src/peer/progress/pace-notice.ts'

const STEPS = 100

interface Run {
  /** The seconds of each step at the links' pace. Its computing takes `compute`. */
  pace: (step: number) => number
  compute?: number
  /** The share of that pace which the steps really take. */
  kept?: number
  asks?: boolean
}

/** Returns what the user is told in a whole run. */
function told({ pace, compute = 1, kept = 1, asks = true }: Run): string[] {
  const [messages, plan] = [[] as string[], { done: 0, stepsPerRun: STEPS }]
  let now = 0
  const record = (event: TelemetryEvent): void => void (event.type === 'warning' && messages.push(event.message))
  const notice = new PaceNotice(
    { clock: { now: () => now }, telemetry: { record }, plan },
    { asksBeforeLongWait: asks },
  )
  for (let step = 0; step < STEPS; now += 1000 * kept * pace(step++)) {
    plan.done = step / STEPS
    notice.beforeStep({ stepMs: 1000 * pace(step), computeMs: 1000 * compute })
  }
  return messages
}

test('the duration and its reason are told once, and again when the pace gets much slower', t => {
  const messages = told({ pace: step => (step < 50 ? 5 + (step % 2) : 15) })
  t.is(messages.length, 2)
  t.regex(
    messages[0]!,
    /^The run will take about 8m more, for 1m 36s of computing: its steps wait until the sites' links/,
  )
})

test('a small delay is not told, nor an estimate that the steps do not bear out', t => {
  t.deepEqual(told({ pace: () => 1.9 }), [])
  t.deepEqual(told({ pace: () => 0.1, compute: 0.01 }), [])
  t.deepEqual(told({ pace: () => 60, kept: 0.1 }), [])
})

test('the founder is asked only about over ten times the steps and over an hour, and only at the start', t => {
  t.throws(() => told({ pace: () => 60 }), { code: 'ANSWER_NEEDED', message: /1h 36m more.* add --wait-for-links$/ })
  const unasked: Run[] = [
    { pace: () => 60, asks: false },
    { pace: () => 30 },
    { pace: () => 60, compute: 7 },
    { pace: step => (step < 30 ? 1 : 90) },
  ]
  for (const run of unasked) t.is(told(run).length, 1)
})
