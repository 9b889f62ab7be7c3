/**
 * How much faster a chat model writes if the token that followed the last three before is computed along with the known one, and whether the
 * text stays the same.
 *
 *     node experiments/inference/repeated-text.ts <model> [--weights int8] [--tokens 100]
 */
import { parseArgs } from 'node:util'
import { CachedGenerator } from '../../src/compute/decoder/cached-generator.ts'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { PairedPasses } from '../../src/compute/decoder/paired-passes.ts'
import type { WeightFormat } from '../../src/compute/decoder/weight-format.ts'
import { median } from '../../src/core/math/median.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'

const TURNS = 3
const flock =
  'The starling is a small bird that lives in large flocks. In the evening they gather over the reeds, and thousands of them turn at once. Each of them watches only seven neighbours.'
const code = `function area(shape) {
  if (shape.kind === 'circle') return Math.PI * shape.radius ** 2
  if (shape.kind === 'square') return shape.side ** 2
  if (shape.kind === 'rectangle') return shape.width * shape.height
  return 0
}`
const questions = {
  quote: `Copy this text word for word:\n\n${flock}`,
  code: `Repeat this code, and add a triangle:\n\n${code}`,
  summary: `Summarise this text in two sentences:\n\n${flock}`,
  story: 'Write a short story about a lighthouse keeper who finds a letter.',
  explanation: 'Why is the sky blue? Explain it to a child.',
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { weights: { type: 'string', default: 'int8' }, tokens: { type: 'string', default: '100' } },
})
const never = new AbortController().signal
const fetchShards = () => Promise.reject(new Error('Expected a model on this machine'))
const opened = await openLanguageModel(positionals[0]!, { fetchShards, audience: 'home' }, console.warn, never)
const network = networkOf(opened.settings, opened.model.vocabulary)!
const init = { network, memory: opened.memory, weights: values.weights as WeightFormat, context: 1024 }
const decoder = await Decoder.open(init)
const symbols = opened.tokenizer.vocabulary
const plain = new CachedGenerator(decoder, symbols)
const paired = new CachedGenerator(decoder, symbols, new PairedPasses(decoder, systemClock))

/** @returns the tokens, and milliseconds of processor time for each after the first */
async function write(generator: CachedGenerator, prompt: readonly number[]): Promise<{ tokens: number[]; ms: number }> {
  generator.forget() // the other one has written over it
  const tokens: number[] = []
  let start = process.cpuUsage()
  const request = { prompt, count: Number(values.tokens), temperature: 0, seed: 0, ends: opened.ends }
  for await (const { token } of generator.generate(request, never)) {
    if (tokens.length === 0) start = process.cpuUsage()
    tokens.push(token)
  }
  return { tokens, ms: process.cpuUsage(start).user / 1000 / (tokens.length - 1) }
}

for (const [name, content] of Object.entries(questions)) {
  const prompt = [...opened.tokenizer.encode(opened.chat([{ role: 'user', content }]))]
  const ratios: number[] = []
  const texts = new Set<string>()
  for (let turn = 0; turn < TURNS; turn++) {
    const isFirst = turn % 2 === 0 // whichever comes first, other load on the machine affects both
    const early = await write(isFirst ? plain : paired, prompt)
    const late = await write(isFirst ? paired : plain, prompt)
    const [without, together] = isFirst ? [early, late] : [late, early]
    texts.add(without.tokens.join()).add(together.tokens.join())
    ratios.push(without.ms / together.ms)
  }
  console.log(
    `${name}: ${median(ratios).toFixed(2)} times as fast, ${texts.size === 1 ? 'the same text' : 'other text'}`,
  )
}
await decoder.close()
