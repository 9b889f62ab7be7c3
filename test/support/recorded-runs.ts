import type { Recorded } from '../../src/core/events/telemetry.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { LiveSource } from '../../src/dashboard/sources/live-source.ts'
import type { ShownSpecification } from '../../src/dashboard/sources/shown-specification.ts'
import { RunView } from '../../src/dashboard/view/run-view.ts'
import { exchangeEvent, stepEvent } from '../unit/run/records/events.ts'

/** Made-up runs of three peers, which have made 40 of 100 steps at one step a second. */

export const SITES = ['peer-a', 'peer-b', 'peer-c'] as const
const STEPS = Array.from({ length: 40 }, (_, i) => i + 1)

export const atSecond = (second: number): number => Date.UTC(2026, 0, 1, 12) + 1000 * second

function watched(specification: ShownSpecification, events: readonly Recorded[]) {
  const sorted = events.toSorted((a, b) => a.time - b.time)
  const clock = { ...systemClock, date: () => sorted.at(-1)!.time }
  const source = new LiveSource(
    { clock },
    { kind: 'local', name: 'a run', specification: { steps: 100, ...specification } },
  )
  for (const event of sorted) source.write(event)
  return { clock, source, events: sorted, view: new RunView({ clock, source }, { version: 'test' }) }
}

/** Three sites classify images. All keep the same pace, but peer-c computes four times as long as the others. */
export function imageRun(
  more: readonly Recorded[] = [],
  averaging: ShownSpecification['averaging'] = { algorithm: 'pairwise' },
) {
  const events = SITES.flatMap((by, i): Recorded[] => [
    { type: 'state', state: 'training', by, time: atSecond(0) },
    ...STEPS.flatMap((step): Recorded[] => {
      const stamp = { by, time: atSecond(step) }
      return [
        stepEvent({ ...stamp, step, tokens: 32 * step, loss: 2 / step, stepMs: i === 2 ? 800 : 200, wallMs: 1000 }),
        exchangeEvent({ ...stamp, id: `${by} ${step}`, partner: SITES[(i + 1) % 3]! }),
        {
          ...stamp,
          type: 'evaluation',
          step,
          tokens: 1,
          loss: 3 / step,
          metrics: { exactMatch: 0, accuracy: (step + i) / 50 },
        },
      ]
    }),
  ])
  return watched({ data: { kind: 'images' }, averaging }, [...events, ...more])
}

/** A pipeline whose second stage is the busiest. Its links carry 2 and 4 kB a second, and its first host has warned. */
export function pipelineRun() {
  const events = SITES.flatMap((by, i): Recorded[] => [
    {
      type: 'trainer',
      backend: 'cpu',
      threads: 1,
      parameters: 1,
      tokensPerStep: 1,
      shards: [`stage-${i}`],
      by,
      time: atSecond(0),
    },
    { type: 'state', state: 'training', by, time: atSecond(0) },
    ...STEPS.flatMap((step): Recorded[] => {
      const [stamp, partner, bytes] = [{ by, time: atSecond(step) }, SITES[i + 1], 1000 * (i + 1)]
      const own = stepEvent({
        ...stamp,
        step,
        tokens: i === 0 ? 32 * step : 0,
        stepMs: i === 1 ? 600 : 200,
        wallMs: 1000,
      })
      const calls = { shard: `stage-${i + 1}`, ms: [5], failed: 0, bytesSent: bytes, bytesReceived: bytes }
      return partner ? [own, { ...stamp, ...calls, type: 'calls', role: 'initiator', partner }] : [own]
    }),
  ])
  const warning = { type: 'warning', reason: 'form', message: 'It waits: see `<b>murmur plan</b>`' } as const
  return watched({ stages: 3, averaging: { algorithm: 'pairwise' } }, [
    ...events,
    { ...warning, by: SITES[0], time: atSecond(30) },
  ])
}
