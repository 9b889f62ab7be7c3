import test from 'ava'
import { type GpuPipelineInit, gpuPipeline } from '../../../../src/experiment/plan/gpu-pipeline.ts'
import { simulatePipeline } from '../../../../src/experiment/plan/simulate-pipeline.ts'

const SMALL = { stages: 3, model: { width: 2048, blocks: 16, weights: 1.28e9 } }
const LARGE = { stages: 4, model: { width: 8192, blocks: 80, weights: 69.5e9 } }

const simulate = (init: Pick<GpuPipelineInit, 'stages' | 'model'> & Partial<GpuPipelineInit>) =>
  simulatePipeline(
    gpuPipeline({
      ...{ batch: 32, tokens: 64, context: 1024, links: { bandwidth: 100, latency: 25 } },
      ...{ format: 'int6', staleness: 'auto', steps: 6, width: 64 },
      ...init,
    }),
  )

for (const [name, init, least] of [
  ['1B', SMALL, 1900],
  ['8B', { stages: 2, model: { width: 4096, blocks: 32, weights: 7.5e9 } }, 1350],
  ['70B', LARGE, 500],
] as const) {
  test(`${name} in ${init.stages} stages on ordinary links become stale, and train ${least} tokens a second`, async t => {
    const { tokensPerSecond, choice } = await simulate(init)
    t.true(tokensPerSecond >= least, `${tokensPerSecond}`)
    t.is(choice?.staleness, 1)
  })
}

test('steps flush where the devices are the limit, on a local network, and where the user says so', async t => {
  const far = await simulate({ ...LARGE, links: { bandwidth: 1000, latency: 25 }, steps: 1 })
  const near = await simulate({ ...SMALL, batch: 4, links: { bandwidth: 1000, latency: 1 }, steps: 1 })
  t.deepEqual([far.choice?.staleness, near.choice?.staleness], [0, 0])
  const chosen = await simulate({ ...SMALL, staleness: 0, steps: 1 })
  t.true(chosen.tokensPerSecond < 1900 && chosen.choice === undefined)
})

test('passes grow until a long link is full', async t => {
  const long = { stages: 2, model: { width: 4096, blocks: 32, weights: 7.5e9 }, batch: 64, steps: 8 }
  const { tokensPerSecond } = await simulate({ ...long, links: { bandwidth: 100, latency: 150 } })
  // Six slots of the usual 128 tokens, each away for at least 1.2 seconds, would carry 640.
  t.true(tokensPerSecond > 800, `${tokensPerSecond}`)
})
