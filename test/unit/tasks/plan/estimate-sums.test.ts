import test from 'ava'
import { estimateSums, secureObstacle } from '../../../../src/tasks/plan/estimate-run.ts'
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
