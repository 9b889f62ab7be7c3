import test, { type ExecutionContext } from 'ava'
import { BlockSession } from '../../../../src/compute/decoder/block-session.ts'
import { CachedGenerator } from '../../../../src/compute/decoder/cached-generator.ts'
import { Decoder, type DecoderInit } from '../../../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { WorkerGenerator } from '../../../../src/compute/decoder/worker-generator.ts'
import { TokenMask } from '../../../../src/compute/generate/token-mask.ts'
import { BlockRow } from '../../../../src/compute/lending/block-row.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'

const VOCABULARY = 48
const settings: ModelConfig = { kind: 'gpt', layers: 2, width: 32, heads: 2, context: 512 }
const network = networkOf(settings, VOCABULARY)!
const { memory } = await randomLanguageModel(settings, VOCABULARY)

const text = (seed: number, length: number): number[] => Array.from({ length }, (_, i) => (seed + i * i) % 47)
const SYSTEM = text(0, 150)

async function open(t: ExecutionContext, init: Partial<DecoderInit> = {}) {
  const decoder = await Decoder.open({ network, memory, sequences: 3, ...init })
  const generator = new CachedGenerator(decoder, VOCABULARY)
  t.teardown(() => generator.close())
  const served = {
    generator,
    computed: 0,
    pieces: [] as number[],
    ask: (prompt: number[], count = 1, signal = new AbortController().signal) =>
      Array.fromAsync(generator.generate({ prompt, count, temperature: 0, seed: 0 }, signal)),
  }
  const run = decoder.run.bind(decoder)
  decoder.run = step => {
    served.computed += step.tokens.length
    served.pieces.push(step.tokens.length)
    return run(step)
  }
  return served
}

test('conversations that take turns compute only their new tokens, and their system prompt once', async t => {
  const served = await open(t)
  const chats = [[...SYSTEM], [...SYSTEM]]
  for (const [turn, chat] of [0, 1, 0, 0, 0, 0, 1].entries()) {
    chats[chat]!.push(...text(turn, 10))
    await served.ask(chats[chat]!)
    t.is(served.computed, SYSTEM.length + 10 * (turn + 1))
  }
})

test('requests that arrive together share their prefix, but not one of earlier parameters', async t => {
  const served = await open(t)
  for (const round of [1, 2]) {
    await Promise.all([1, 2, 3].map(seed => served.ask([...SYSTEM, ...text(seed, 10)])))
    t.is(served.computed, round * (SYSTEM.length + 30))
    served.generator.forget()
  }
})

for (const weights of ['float32', 'int8'] as const)
  for (const isLent of [false, true])
    test(`a shared prefix gives the tokens of a fresh one: ${weights}${isLent ? ', with a lent block' : ''}`, async t => {
      const [first, rest] = network.blocks.map(block => ({ ...network, blocks: [block] }))
      const sizes = { threads: 1, sequences: 3, context: 512 }
      const session = await BlockSession.open({ network: first!, memory, weights, ...sizes, result: 'states' })
      t.teardown(() => session.close())
      const before = new BlockRow()
      before.add(isLent ? { run: step => session.run(step) } : session)
      const shared = await open(t, { weights, network: rest!, before })
      const prompts = [1, 2, 3].map(seed => [...SYSTEM, ...text(seed, 10)])
      const answers = await Promise.all(prompts.map(prompt => shared.ask(prompt, 8)))
      const fresh = await open(t, { weights })
      for (const [i, prompt] of prompts.entries()) {
        fresh.generator.forget()
        for (const [at, { token, logProbability }] of (await fresh.ask(prompt, 8)).entries()) {
          t.is(answers[i]![at]!.token, token)
          t.true(Math.abs(answers[i]![at]!.logProbability - logProbability) < (weights === 'int8' ? 0.02 : 1e-4))
        }
      }
    })

test('a quantized model computes at least three tokens of a prompt at once, however much of it is known', async t => {
  const served = await open(t, { weights: 'int8' })
  for (const length of [65, 65, 67, 40]) await served.ask(text(1, length))
  t.deepEqual(served.pieces, [62, 3, 3, 3, 3])
})

test('a short request overtakes a long prompt, which stops when it is aborted', async t => {
  const served = await open(t)
  const stop = new AbortController()
  const long = t.throwsAsync(served.ask(text(1, 500), 1, stop.signal))
  await served.ask(text(2, 5))
  stop.abort(new Error('The client has left'))
  await long
  await served.ask(text(3, 5), 10)
  t.true(served.computed < 160, `${served.computed} tokens`)
})

test("an abort reaches the decoder's thread, and frees the only place there", async t => {
  const generator = await WorkerGenerator.open({ decoder: { network, memory, sequences: 1 }, symbols: VOCABULARY })
  t.teardown(() => generator.close())
  const request = { prompt: text(1, 5), count: 2, seed: 0 }
  // No mask comes for the second token, so the thread computes that position until the request is aborted.
  const mask = TokenMask.allocate(VOCABULARY)
  new TokenMask(mask).publish(Int32Array.of(1))
  const stop = new AbortController()
  const endless = generator.generate({ ...request, mask }, stop.signal)
  await endless.next()
  stop.abort(new Error('The client has left'))
  await t.throwsAsync(endless.next(), { message: 'The client has left' })
  t.is((await Array.fromAsync(generator.generate(request, new AbortController().signal))).length, 2)
})
