/**
 * Claim: a decoder reaches at least 0.9 of llama.cpp's speed with the same weights and threads. Both open the same GGUF file, which this
 * writes, and compute in turns: a prompt of 256 tokens, then 16 more one by one, without sampling. Prints the medians of every turn's
 * ratios, and fails if the probabilities of the next token differ. Needs a folder with node-llama-cpp, which downloads and compiles nothing.
 * With `--no-flash-attention` llama.cpp computes attention in the other way, which may be faster.
 *
 *   npm install --prefix /tmp/llama-cpp --ignore-scripts --omit optional node-llama-cpp@3.21.1 @node-llama-cpp/linux-x64@3.21.1
 *   npx node experiments/inference/llama-cpp-speed.ts --llama-cpp /tmp/llama-cpp --weights int8 --threads 1 [--model chat.gguf]
 */
import { fork } from 'node:child_process'
import { on } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { plainChat } from '../../src/compute/data/chat/chat-template.ts'
import { gpt2Tokenizer } from '../../src/compute/data/tokenizers/gpt2-tokenizer.ts'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import type { WeightFormat } from '../../src/compute/decoder/weight-format.ts'
import type { SequenceModel } from '../../src/compute/models/model.ts'
import { createModel } from '../../src/compute/models/registry.ts'
import { initialParameters } from '../../src/compute/trainer/assemble-trainer.ts'
import { median } from '../../src/core/math/median.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { createArena } from '../../src/core/vectors/arena.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../src/pretrained/gguf/write-gguf.ts'
import type { LanguageModel } from '../../src/pretrained/language-model.ts'
import { generatePresets } from '../../src/tasks/bench/generate-presets.ts'
import type { LlamaCppReady, LlamaCppReply, LlamaCppRequest, LlamaCppSettings } from './llama-cpp-process.ts'
import { type Pass, type Timed, timed } from './timed-passes.ts'

const { values: options } = parseArgs({
  options: {
    'llama-cpp': { type: 'string', default: '.' },
    model: { type: 'string', default: 'gpt2-small' },
    weights: { type: 'string', default: 'int8' },
    threads: { type: 'string', default: '1' },
    turns: { type: 'string', default: '30' },
    'flash-attention': { type: 'boolean', default: true },
  },
  allowNegative: true,
})
const weights = options.weights as WeightFormat
const threads = Number(options.threads)
const context = 1024

/** A GPT of the size of GPT-2 small with random weights. */
async function randomModel(): Promise<LanguageModel> {
  const { settings, vocabulary } = generatePresets['gpt2-small']
  const model = await createModel(settings)({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })
  const layout = layoutParameters(model.parameters)
  const memory = { layout, parameters: initialParameters(model, layout, 0, createArena()) }
  const tokenizer = await gpt2Tokenizer()
  return {
    name: 'random',
    settings,
    model: model as SequenceModel,
    memory,
    tokenizer,
    chat: plainChat,
    begins: [],
    ends: [],
  }
}

const folder = await mkdtemp(join(tmpdir(), 'murmur-llama-cpp-'))
const file = join(folder, 'model.gguf')
const source = options.model.endsWith('.gguf') ? await openGguf(options.model) : await randomModel()
await writeGguf(file, await planGguf(source, weights), new AbortController().signal)

const { settings, model, memory } = await openGguf(file)
const network = networkOf(settings, model.vocabulary)!
const decoder = await Decoder.open({ network, memory, weights, threads, context })
const run = ({ past, tokens }: Pass) => decoder.run({ first: 0, lengths: [past], tokens: Int32Array.from(tokens) })

const llamaCppSettings: LlamaCppSettings = {
  contextSize: context,
  threads,
  flashAttention: options['flash-attention'],
}
const child = fork(fileURLToPath(import.meta.resolve('./llama-cpp-process.ts')), [
  options['llama-cpp'],
  file,
  JSON.stringify(llamaCppSettings),
])
const replies = on(child, 'message', { close: ['exit'] })
async function received<Reply extends LlamaCppReply>(): Promise<Reply> {
  const { value, done } = await replies.next()
  if (done) throw new Error(`Expected node-llama-cpp in ${options['llama-cpp']} to open ${file}, but its process ended`)
  return value[0]
}
async function llamaCpp<Reply extends LlamaCppReply>(request: LlamaCppRequest): Promise<Reply> {
  child.send(request)
  return await received<Reply>()
}
const ready = await received<LlamaCppReady>()
await rm(folder, { recursive: true }) // both have it open or in memory

const text = Array.from({ length: 256 }, (_, i) => (37 * i) % 500)
const prompt = [{ past: 0, tokens: text }]
const next = Array.from({ length: 16 }, (_, i) => ({ past: text.length + i, tokens: [i] }))

/** Half the sum of all differences: 0 for equal distributions, 1 for those that have no token in common. */
async function difference(): Promise<number> {
  const theirs = await llamaCpp<[number, number][]>({ text })
  const powers = (await run(prompt[0]!)).map(Math.exp)
  const sum = powers.reduce((a, b) => a + b)
  return theirs.reduce((total, [token, probability]) => total + Math.abs(powers[token]! / sum - probability) / 2, 0)
}

const found = await difference()
const turns: Record<'prompt' | 'next', [ours: Timed, theirs: Timed]>[] = []
for (let turn = 0; turn <= Number(options.turns); turn++) {
  turns.push({
    prompt: [await timed(prompt, run), await llamaCpp<Timed>({ passes: prompt })],
    next: [await timed(next, run), await llamaCpp<Timed>({ passes: next })],
  })
}
child.disconnect()
await decoder.close()

function summary(part: 'prompt' | 'next', tokens: number) {
  const of = (value: (ours: Timed, theirs: Timed) => number) => median(turns.slice(1).map(turn => value(...turn[part])))
  return {
    murmurTokensPerSecond: of(ours => (1000 * tokens) / ours.ms),
    llamaCppTokensPerSecond: of((_, theirs) => (1000 * tokens) / theirs.ms),
    ratio: of((ours, theirs) => theirs.ms / ours.ms),
    processorRatio: of((ours, theirs) => theirs.processorMs / ours.processorMs),
  }
}
console.log(
  JSON.stringify({
    ...options,
    generation: summary('next', next.length),
    prompt: summary('prompt', text.length),
    difference: found,
    llamaCpp: ready,
    load: loadavg()[0],
  }),
)
if (!(found < 0.05)) throw new Error(`Expected equal probabilities, got a difference of ${found}`)
