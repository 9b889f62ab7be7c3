import test from 'ava'
import { CachedGenerator } from '../../../../src/compute/decoder/cached-generator.ts'
import { Decoder, type DecoderInit } from '../../../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { WorkerGenerator } from '../../../../src/compute/decoder/worker-generator.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import type { GenerationInit, TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import { WindowGenerator } from '../../../../src/compute/generate/window-generator.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'

const CONTEXT = 24
const VOCABULARY = 50
const TOKENS = Int32Array.from({ length: CONTEXT }, (_, i) => (i * 37 + 3) % VOCABULARY)
const never = new AbortController().signal

const llama = { kind: 'llama', rotaryBase: 1000, epsilon: 1e-5 } as const

const gptSettings = { kind: 'gpt', layers: 2, width: 32, heads: 4, context: CONTEXT } as const
const sizes = { layers: 2, width: 64, heads: 4, keyValueHeads: 2, inner: 96, context: CONTEXT }
const kinds: Record<string, ModelConfig> = {
  gpt: gptSettings,
  llama: { ...llama, ...sizes, tied: false },
  'a pruned gpt': { ...gptSettings, pruned: { heads: [1, 3], inner: [100, 32] } },
  'a pruned llama': { ...llama, ...sizes, tied: true, pruned: { heads: [4, 2], inner: [32, 90] } },
}

const opened = await Promise.all(
  Object.entries(kinds).map(async ([kind, settings]) => {
    const { model, memory } = await randomLanguageModel(settings, VOCABULARY)
    const window = await onnxEngine().compileInference(
      (parameters, batch) => model.logits(parameters, batch.inputs!),
      [{ name: 'inputs', shape: [1, CONTEXT], dtype: 'int32' }],
      memory,
    )
    return { kind, settings, memory, window }
  }),
)

for (const { kind, settings, memory, window } of opened) {
  const open = (init: Partial<DecoderInit> = {}) =>
    Decoder.open({ network: networkOf(settings, VOCABULARY)!, memory, ...init })

  test(`${kind}: a prompt in pieces and several sequences at once have the model's logits`, async t => {
    const [expected] = await window.run({ inputs: TOKENS })
    const at = (position: number) => expected!.subarray(position * VOCABULARY, (position + 1) * VOCABULARY)
    const decoder = await open({ sequences: 3 })
    const wanted = Int32Array.of(0, 4)
    const first = await decoder.run({ first: 0, lengths: [0], tokens: TOKENS.subarray(0, 5), wanted })
    t.true(distance(first, [...at(0), ...at(4)]) < 1e-5)
    const second = await decoder.run({ first: 0, lengths: [5], tokens: TOKENS.subarray(5, 12) })
    t.true(distance(second, at(11)) < 1e-5)
    await decoder.run({ first: 2, lengths: [0], tokens: TOKENS.subarray(0, 3) })
    const all = await decoder.run({
      first: 0,
      lengths: [12, 0, 3],
      tokens: Int32Array.of(TOKENS[12]!, TOKENS[0]!, TOKENS[3]!),
    })
    t.true(distance(all, [...at(12), ...at(0), ...at(3)]) < 1e-5)
    await decoder.close()
  })

  test(`${kind}: a step beyond the context is refused`, async t => {
    const decoder = await open()
    await t.throwsAsync(decoder.run({ first: 0, lengths: [CONTEXT], tokens: Int32Array.of(1) }), { code: 'USAGE' })
    await decoder.close()
  })

  test(`${kind}: more memory than there is for keys and values is refused`, async t => {
    await t.throwsAsync(open({ sequences: 2 ** 40 }), { code: 'USAGE', message: /may need .* of memory/ })
  })

  test(`${kind}: integer weights are near the float ones, 8 bits nearer than 4`, async t => {
    const [expected] = await window.run({ inputs: TOKENS })
    const errors: number[] = []
    for (const weights of ['int8', 'int4'] as const) {
      const decoder = await open({ weights })
      const logits = await decoder.run({ first: 0, lengths: [0], tokens: TOKENS })
      errors.push(distance(logits, expected!.subarray(-VOCABULARY)))
      await decoder.close()
    }
    const size = distance(expected!, new Float32Array(expected!.length))
    t.true(errors[0]! < 0.05 * size && errors[0]! < errors[1]! && errors[1]! < 0.5 * size, `${errors} of ${size}`)
  })

  test(`${kind}: concurrent sequences get the tokens that each gets alone`, async t => {
    const alone = new WindowGenerator(window, { context: CONTEXT, symbols: VOCABULARY })
    const together = new CachedGenerator(await open({ sequences: 3 }), VOCABULARY)
    // Some begin alike, more come than there is room for, and their lengths differ.
    const requests = Array.from({ length: 7 }, (_, i) => ({
      prompt: [...TOKENS.subarray(0, 2 + i)],
      count: CONTEXT - 2 - 2 * i,
      temperature: i % 2,
      seed: i,
    }))
    const expected = await Promise.all(requests.map(request => written(alone, request)))
    t.deepEqual(await Promise.all(requests.map(request => written(together, request))), expected)
    t.deepEqual(await written(together, requests[6]!), expected[6]!)
    await together.close()
  })

  test(`${kind}: a decoder in its own thread writes the same, and its end fails what is under way`, async t => {
    const decoder = { network: networkOf(settings, VOCABULARY)!, memory, sequences: 2 }
    const request = { prompt: [1, 2, 3], count: 10, seed: 1 }
    const same = new CachedGenerator(await Decoder.open(decoder), VOCABULARY)
    const apart = await WorkerGenerator.open({ decoder, symbols: VOCABULARY })
    t.deepEqual(await written(apart, request), await written(same, request))
    await t.throwsAsync(written(apart, { ...request, prompt: [] }), { code: 'USAGE' })
    const failed = t.throwsAsync(written(same, request), { code: 'CANCELLED' })
    const ended = Promise.allSettled([written(apart, request)]) // it may be quicker than the message to its thread
    await Promise.all([same.close(), apart.close(), failed, ended])
    await t.throwsAsync(written(apart, request), { code: 'BACKEND_UNAVAILABLE' })
  })

  test(`${kind}: after a change of the parameters, nothing older is used`, async t => {
    const own = { ...memory, parameters: sharedFloats(memory.parameters.length) }
    own.parameters.set(memory.parameters)
    const generator = new CachedGenerator(await open({ memory: own }), VOCABULARY)
    const request = { prompt: [...TOKENS.subarray(0, 20)], count: 2, temperature: 0, seed: 0, alternatives: 1 }
    const first = await probabilities(generator, request)
    for (let i = 0; i < own.parameters.length; i++) own.parameters[i]! *= 1.1
    generator.forget()
    const second = await probabilities(generator, request)
    const fresh = new CachedGenerator(await open({ memory: own }), VOCABULARY)
    t.deepEqual(second, await probabilities(fresh, request))
    t.notDeepEqual(second, first)
  })

  test(`${kind}: a sequence that is given up makes room`, async t => {
    const generator = new CachedGenerator(await open(), VOCABULARY)
    const controller = new AbortController()
    const prompt = [1, 2, 3]
    const first = generator.generate({ prompt, count: 20, seed: 0 }, controller.signal)
    await first.next()
    const second = written(generator, { prompt, count: 2, seed: 0 })
    controller.abort(new Error('enough'))
    await t.throwsAsync(first.next(), { message: 'enough' })
    t.is((await second).length, 2)
    for await (const _ of generator.generate({ prompt, count: 20, seed: 0 }, never)) break
    t.is((await written(generator, { prompt, count: 2, seed: 0 })).length, 2)
    await generator.close()
  })
}

async function probabilities(generator: TokenGenerator, init: GenerationInit): Promise<number[]> {
  const all: number[] = []
  for await (const { logProbability } of generator.generate(init, never)) all.push(logProbability)
  return all
}

async function written(generator: TokenGenerator, init: GenerationInit): Promise<number[]> {
  const tokens: number[] = []
  for await (const { token } of generator.generate(init, never)) tokens.push(token)
  return tokens
}

const distance = (a: Float32Array, b: ArrayLike<number>): number =>
  a.reduce((most, value, i) => Math.max(most, Math.abs(value - b[i]!)), 0)
