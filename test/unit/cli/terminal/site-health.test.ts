import test from 'ava'
import { WatchedSwarm } from '../../../../src/cli/terminal/watched-swarm.ts'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'

const laptop = { peer: 'b', name: 'laptop' }
const progress = { type: 'progress', done: 0.5, millisecondsLeft: 9000, mostlyWaits: false, without: [] } as const

function stateAfter(...events: TelemetryEvent[]) {
  const swarm = new WatchedSwarm(undefined)
  for (const event of [{ type: 'state', state: 'training' } as const, ...events])
    swarm.add({ ...event, by: 'a', time: 1000 })
  return swarm.state()
}

test('the totals have the progress that a site records', t => {
  t.like(stateAfter(progress).totals, { done: 0.5, millisecondsLeft: 9000 })
})

test('a run that lacks a site is not healthy, while it runs or afterwards', t => {
  t.like(stateAfter({ ...progress, without: [laptop] }).health, {
    level: 'warning',
    sentence: 'Missing from the model: laptop',
  })
  const result = {
    model: '0',
    finalMean: false,
    sharedWith: [],
    notSharedWith: [laptop],
    missing: [],
    remedy: 'Again.',
  }
  const { health } = stateAfter({ type: 'result', ...result }, { type: 'state', state: 'stopped' })
  t.like(health, { level: 'warning', sentence: 'Finished: 1 peer. The sites have different models' })
})

test('a run that mostly waits for its link is not healthy, and names the remedy', t => {
  const step = {
    type: 'step',
    loss: 1,
    tokens: 0,
    learningRate: 1,
    gradientNorm: 1,
    stepMs: 1000,
    wallMs: 10_000,
  } as const
  const after = (networkMs: number) =>
    stateAfter(
      ...Array.from({ length: 20 }, (_, i) => ({
        ...step,
        step: i + 1,
        waited: { networkMs, sitesMs: networkMs / 8 },
      })),
    )
  const { health, totals } = after(8000)
  t.is(health.level, 'warning')
  t.regex(health.sentence, /^The network limits .*algorithm=sparse/)
  t.like(totals, { trainingShare: 0.1, waitingShares: { network: 0.8, sites: 0.1 } })
  t.is(after(3000).health.level, 'healthy')
})
