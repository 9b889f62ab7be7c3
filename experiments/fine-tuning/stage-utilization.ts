// How busy are three stages of a fine-tuning at 100 Mb/s and 25 ms, if sleeps stand for their devices?
//   node experiments/fine-tuning/stage-utilization.ts
// Queues, calls and codecs are the real ones, on modelled links in virtual time. Sequences have 64 tokens of OLMo-2-1B's width.
import { simulatePipeline } from '../../src/experiment/plan/simulate-pipeline.ts'

const [TOKENS, WIDTH] = [64, 2048]

for (const passMs of [10, 50, 250]) {
  for (const batch of [6, 16, 32]) {
    // Under LoRA, both passes cost about the same. The head is half of the first stage's work.
    const later = { forward: passMs, backward: passMs }
    const { bubble, bytesPerToken } = await simulatePipeline({
      stages: [{ forward: passMs / 2, backward: passMs / 2, head: passMs }, later, later],
      hosts: [[1], [1], [1]],
      links: { kind: 'uniform', up: 100, down: 100, latency: 25 },
      fineTunes: true,
      microBatches: batch,
      tokens: TOKENS,
      activations: TOKENS * WIDTH,
      steps: 4,
    })
    console.log(JSON.stringify({ passMs, batch, busy: 1 - bubble, bytesPerToken }))
  }
}
