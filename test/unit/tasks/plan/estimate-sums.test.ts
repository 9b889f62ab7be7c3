import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { estimateRun, estimateSums, secureObstacle } from '../../../../src/tasks/plan/estimate-run.ts'
import type { StepTimes } from '../../../../src/tasks/plan/time-steps.ts'
import { fillWithNoise, STEP_MS, summingSites } from '../../../support/summing-sites.ts'

for (const bandwidth of [0.05, 0.6, 50])
  test.serial(`the estimate of a secure step at ${bandwidth} Mb/s is within a tenth of the simulated one`, async t => {
    const [shape, sites] = [[256, 512], { count: 4, bandwidth, latency: 40 }]
    const { step } = await summingSites({ ...sites, shapes: [shape], link: () => ({ up: bandwidth, down: bandwidth }) })
    for (let i = 0; i < 4; i++) await step(fillWithNoise)
    const [real] = await step(fillWithNoise)
    const tensors = [{ name: 'weight', part: 'all', shape }]
    const { sent, ms } = estimateSums({ compressor: 'powersgd' }, { tensors, stepMs: STEP_MS }, sites)
    t.true(Math.abs(sent / real!.sent - 1) < 0.1 && Math.abs(ms / real!.ms - 1) < 0.1)
    t.is(secureObstacle({ computeMs: STEP_MS, waitMs: ms }, sites) !== undefined, bandwidth < 0.1)
  })

test('a plan under sparse counts the wait for ten bytes a parameter, unless the run is long or has a period or a deadline', t => {
  const times = {
    parameters: 21e6,
    stepMs: 500,
    batchMs: 100,
    openMs: 0,
    description: { tokensPerStep: 256 },
  } as StepTimes
  const minutes = (yaml: string, every = 'auto'): number => {
    const run = parseSpecification(`{sites: {}, averaging: {algorithm: sparse, every: ${every}}, ${yaml}}`)
    return Math.round(estimateRun(run, times, { count: 10, speed: 1, bandwidth: 20, latency: 25 }).ms.network / 60_000)
  }
  t.deepEqual(
    [minutes('steps: 100'), minutes('steps: 3000'), minutes('steps: 100', '5'), minutes('time: 50')],
    [18, 0, 0, 0],
  )
})
