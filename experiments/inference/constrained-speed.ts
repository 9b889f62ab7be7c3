/**
 * What constrained decoding costs: `node experiments/inference/constrained-speed.ts <model> [threads]`.
 * Each constrained answer alternates with a free one of the same prompt and length.
 */
import * as z from 'zod'
import type { GeneratedToken } from '../../src/compute/generate/token-generator.ts'
import { ConstrainedDecoding } from '../../src/compute/grammar/constrained-decoding.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { openModel } from '../../src/serve/open-model.ts'

const ROUNDS = 5
const schemas = {
  'any object': z.record(z.string(), z.unknown()),
  'plain fields': z.object({ name: z.string(), age: z.int(), hobbies: z.array(z.string()), biography: z.string() }),
  'formats and ranges': z.object({ email: z.email(), born: z.iso.date(), height: z.number().min(0).max(3) }),
  'bounded strings': z.object({ name: z.string().max(40), biography: z.string().max(500) }),
}

await using model = await openModel(process.argv[2]!, { threads: Number(process.argv[3] ?? 1), context: 256 })
const decoding = new ConstrainedDecoding(systemClock)
const { signal } = new AbortController()
const prompt = [...model.tokenizer.encode(model.chat([{ role: 'user', content: 'Describe a scientist in JSON.' }]))]

/** Milliseconds to the first token, and from there to the last. */
async function timed(tokens: AsyncIterable<GeneratedToken>): Promise<{ first: number; rest: number; count: number }> {
  const start = performance.now()
  const times = await Array.fromAsync(tokens, () => performance.now())
  return { first: times[0]! - start, rest: times.at(-1)! - times[0]!, count: times.length }
}

await timed(model.generator.generate({ prompt, count: 16, seed: 0 }, signal))
for (const [name, schema] of Object.entries(schemas)) {
  const constraint = { content: { schema: z.toJSONSchema(schema), field: name } }
  const total = { tokens: 0, constrained: 0, free: 0, compile: 0 }
  for (let seed = 0; seed < ROUNDS; seed++) {
    const { first, rest, count } = await timed(
      decoding.generate(model, constraint, { prompt, count: 64, seed, ends: model.ends }, signal),
    )
    total.compile ||= first
    total.tokens += count - 1
    total.constrained += rest
    total.free += (await timed(model.generator.generate({ prompt, count, seed }, signal))).rest
  }
  const [free, constrained] = [total.free, total.constrained].map(ms => ((1000 * total.tokens) / ms).toFixed(1))
  console.log(`${name}: ${free} tokens/s free, ${constrained} constrained; first use ${total.compile.toFixed(0)} ms`)
}
await decoding.close()
