/**
 * Whether a pruned variant of a model would pay as a draft model: how often it expects the token that the whole model chooses, what its tokens
 * cost, and the speed-up that follows (Leviathan et al. 2022, arXiv:2211.17192, with the measured cost of a pass).
 *
 *     node experiments/pruning/pruned-draft.ts <model> <variant>...
 */
import { CachedGenerator } from '../../src/compute/decoder/cached-generator.ts'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { median } from '../../src/core/math/median.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'

const LENGTH = 60
const TURNS = 15
const MOST_DRAFTED = 4
const questions = [
  'Write a short story about a lighthouse keeper who finds a letter.',
  'Why is the sky blue? Explain it to a child.',
  'What should I pack for a week in the mountains?',
  'Write a function that reverses a string, and explain it.',
]

const [path, ...variants] = process.argv.slice(2)
const never = new AbortController().signal
const fetchShards = () => Promise.reject(new Error('Expected a model on this machine'))

async function open(path: string) {
  const opened = await openLanguageModel(path, { fetchShards, audience: 'home' }, console.warn, never)
  const network = networkOf(opened.settings, opened.model.vocabulary)!
  const decoder = await Decoder.open({ network, memory: opened.memory, weights: 'int8', context: 512 })
  const { tokenizer, chat, ends } = opened
  return { decoder, tokenizer, chat, ends, generator: new CachedGenerator(decoder, tokenizer.vocabulary) }
}

/** Milliseconds of processor time for a pass with some tokens behind 100 others. */
async function passMs(decoder: Decoder, count: number): Promise<number> {
  const start = process.cpuUsage()
  const tokens = new Int32Array(count).fill(5)
  await decoder.run({ first: 0, lengths: [100], tokens, wanted: Int32Array.from(tokens.keys()) })
  return process.cpuUsage(start).user / 1000
}

const whole = await open(path!)
const texts: { tokens: number[]; first: number }[] = []
for (const content of questions) {
  const tokens = [...whole.tokenizer.encode(whole.chat([{ role: 'user', content }]))]
  const first = tokens.length
  const request = { prompt: [...tokens], count: LENGTH, temperature: 0, seed: 0, ends: whole.ends }
  for await (const { token } of whole.generator.generate(request, never)) tokens.push(token)
  texts.push({ tokens, first })
}

for (const variant of variants) {
  const draft = await open(variant)
  const agreed: boolean[] = []
  for (const { tokens, first } of texts) {
    const reviewed = await draft.generator.review(tokens, first, never)
    agreed.push(...reviewed.map(({ best }, i) => best === tokens[first + i]))
  }
  const acceptance = agreed.filter(Boolean).length / agreed.length
  const costs: number[][] = []
  for (let turn = 0; turn < TURNS; turn++) {
    const one = await passMs(whole.decoder, 1)
    const row = [(await passMs(draft.decoder, 1)) / one]
    for (let count = 2; count <= MOST_DRAFTED + 1; count++) row.push((await passMs(whole.decoder, count)) / one)
    costs.push(row)
  }
  const [cost, ...passes] = costs[0]!.map((_, i) => median(costs.map(row => row[i]!))) as [number, ...number[]]
  const speedUps = passes.map((pass, i) => {
    const drafted = i + 1
    return (1 - acceptance ** (drafted + 1)) / (1 - acceptance) / (drafted * cost + pass)
  })
  const figures = speedUps.map((speedUp, i) => `${i + 1}: ${speedUp.toFixed(2)}`).join(', ')
  console.log(`${variant}: expects ${(100 * acceptance).toFixed(0)}%, a token costs ${cost.toFixed(2)}`)
  console.log(`  speed-up by drafted tokens: ${figures}`)
  await draft.decoder.close()
}
await whole.decoder.close()
