// Tokens a second of a fine-tuning in stages at 100 Mb/s and 25 ms each way, if sleeps stand for the GPUs.
//   node experiments/fine-tuning/stage-throughput.ts [width]
// Rows and links are narrowed alike to `width` values a token, which changes no time and saves encoding.
// Queues, calls, packing and codecs are the real ones, on modelled links in virtual time. Examples have 64 tokens, all of them trained.
import { gpuPipeline, linkLimit } from '../../src/experiment/plan/gpu-pipeline.ts'
import { simulatePipeline } from '../../src/experiment/plan/simulate-pipeline.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../src/run/specification/resolve-defaults.ts'

const MODELS = {
  '1B in 3': { stages: 3, model: { width: 2048, blocks: 16, weights: 1.28e9 } },
  '8B in 2': { stages: 2, model: { width: 4096, blocks: 32, weights: 7.5e9 } },
  '70B in 4': { stages: 4, model: { width: 8192, blocks: 80, weights: 69.5e9 } },
}
const width = Number(process.argv[2] ?? 128)
const SHARED = {
  tokens: 64,
  context: 1024,
  links: { bandwidth: 100, latency: 25 },
  format: 'int6',
  steps: 8,
  width,
} as const

/** Returns the default batch for 10,000 examples. */
function defaultBatch(stages: number): number {
  const run = parseSpecification(`{base: a.gguf, stages: ${stages}}`)
  return resolveDefaults(run, { size: { tokens: SHARED.tokens, epochs: 'auto', epochSteps: 10_000 / run.batch } }).batch
}

for (const [name, own] of Object.entries(MODELS)) {
  const limit = linkLimit({ ...own, ...SHARED })
  const arms = [
    [32, 0],
    [32, 'auto'],
    [defaultBatch(own.stages), 'auto'],
    [12, 'auto'],
    [4, 'auto'],
  ] as const
  for (const [batch, staleness] of arms) {
    const { tokensPerSecond, bubble, choice } = await simulatePipeline(
      gpuPipeline({ ...own, ...SHARED, batch, staleness }),
    )
    const figures = {
      tokensPerSecond,
      linkLimit: limit,
      ofLink: tokensPerSecond / limit,
      busy: 1 - bubble,
      linkShare: choice?.linkShare ?? 0,
    }
    const rounded = Object.entries(figures).map(([key, value]) => [key, Number(value.toPrecision(4))])
    console.log(
      JSON.stringify({ name, batch, staleness: choice?.staleness ?? staleness, ...Object.fromEntries(rounded) }),
    )
  }
}
