import test from 'ava'
import { type PipelineScenario, simulatePipeline } from '../../../../src/experiment/plan/simulate-pipeline.ts'

const work = { microBatches: 8, tokens: 512, activations: 512 * 384 }

/** A CPU peer with half of a GPT of 11 million parameters, and the other half's peer. */
const scenario: PipelineScenario = {
  stages: [
    { forward: 90, backward: 180, head: 30 },
    { forward: 100, backward: 200 },
  ],
  hosts: [[1], [1]],
  links: { kind: 'lan' },
  work,
  format: 'int6',
  staleness: 1,
  steps: 4,
}
/** Tokens a second of as many peers with the whole model, which wait for nobody. */
const ideal = ({ stages, hosts, work: { tokens } }: PipelineScenario) => {
  const ms = stages.reduce((sum, { forward, backward, head = 0 }) => sum + forward + backward + head, 0)
  return (hosts.flat().reduce((sum, speed) => sum + speed, 0) * 1000 * tokens) / ms
}

for (const [name, links] of [
  ['a local network', { kind: 'lan' }],
  ['100 Mb/s and a round trip of 50 ms', { kind: 'uniform', latency: 25, up: 100, down: 100 }],
] as const) {
  test(`two stages reach 0.8 of the ideal over ${name}`, async t => {
    const { tokensPerSecond, bytesPerToken, bubble } = await simulatePipeline({ ...scenario, links })
    const share = tokensPerSecond / ideal(scenario)
    t.log(`${share.toFixed(3)} of the ideal, ${bytesPerToken.toFixed(0)} bytes a token, bubble ${bubble.toFixed(3)}`)
    t.true(share >= 0.8)
    // Twice around: 6.25 bits there, and as many back.
    t.true(Math.abs(bytesPerToken / ((2 * 2 * 384 * 6.25) / 8) - 1) < 0.05)
  })
}

test('four stages with two hosts each', async t => {
  const quarter = { forward: 50, backward: 100 }
  const four = { ...scenario, stages: [{ forward: 40, backward: 80, head: 30 }, quarter, quarter, quarter] }
  const eight = {
    ...four,
    work: { ...work, microBatches: 16 },
    hosts: Array(4).fill([1, 1]),
    links: { kind: 'uniform', latency: 25 } as const,
  }
  const { tokensPerSecond, bubble } = await simulatePipeline(eight)
  t.log(`${(tokensPerSecond / ideal(eight)).toFixed(3)} of the ideal, bubble ${bubble.toFixed(3)}`)
  t.true(tokensPerSecond > 0.75 * ideal(eight))
})
