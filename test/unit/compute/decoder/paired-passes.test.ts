import test from 'ava'
import { CachedGenerator } from '../../../../src/compute/decoder/cached-generator.ts'
import { Decoder, type DecoderInit } from '../../../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { PairedPasses } from '../../../../src/compute/decoder/paired-passes.ts'
import { QuantizedWeights } from '../../../../src/compute/decoder/quantized-weights.ts'
import { weightFormats } from '../../../../src/compute/decoder/weight-format.ts'
import { ModelSession } from '../../../../src/compute/engine/model-session.ts'
import { ModelWriter } from '../../../../src/compute/engine/onnx/model-writer.ts'
import type { GenerationInit } from '../../../../src/compute/generate/token-generator.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { openLanguageModel } from '../../../../src/run/model/open-language-model.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'

const VOCABULARY = 48
const never = new AbortController().signal

const kinds: Record<string, ModelConfig> = {
  gpt: { kind: 'gpt', layers: 2, width: 64, heads: 4, context: 96 },
  llama: {
    ...{ kind: 'llama', layers: 2, width: 64, heads: 4, keyValueHeads: 2, inner: 96, context: 96, tied: false },
    ...{ rotaryBase: 1000, epsilon: 1e-5 },
  },
}

async function written(generator: CachedGenerator, init: GenerationInit): Promise<number[]> {
  const tokens: number[] = []
  for await (const { token } of generator.generate(init, never)) tokens.push(token)
  return tokens
}

/** A clock for which each pass takes one millisecond. */
function passClock() {
  let calls = 0
  return { ...systemClock, now: () => Math.ceil(calls++ / 2), passes: () => calls / 2 }
}

/** Whether each two tokens of a text have the same logits together as apart on this processor. */
async function isExact(decoder: Decoder): Promise<boolean> {
  const run = (length: number, ...tokens: number[]) =>
    decoder.run({
      first: 0,
      lengths: [length],
      tokens: Int32Array.from(tokens),
      wanted: Int32Array.from(tokens.keys()),
    })
  for (let length = 0; length < 40; length += 2) {
    const [one, two] = [length % VOCABULARY, (7 * length + 3) % VOCABULARY]
    const together = await run(length, one, two)
    const apart = [...(await run(length, one)), ...(await run(length + 1, two))]
    if (together.some((logit, i) => logit !== apart[i])) return false
  }
  return true
}

/** Whether this processor rounds a row of a product with 8-bit weights the same beside another one. */
async function roundsAlike(): Promise<boolean> {
  const [inputs, outputs] = [64, 96]
  const stream = random('product')
  const parameters = sharedFloats(inputs * outputs)
  for (let i = 0; i < parameters.length; i++) parameters[i] = stream.normal()
  const layout = layoutParameters([{ name: 'weight', shape: [outputs, inputs], part: '' }])
  const writer = new ModelWriter()
  const x = writer.input('x', 'float32', ['rows', inputs])
  const matrix = { tensors: ['weight'], inputs, outputs, transposed: true } as const
  const product = new QuantizedWeights({ layout, parameters }, 8).multiply(writer, x, matrix)
  writer.addMany('Identity', [product], [writer.output('y', ['rows', outputs])])
  const session = await ModelSession.open(writer.bytes(), 1)
  const both = Float32Array.from({ length: 2 * inputs }, () => stream.normal())
  const run = async (values: Float32Array) => {
    const rows = values.length / inputs
    const y = new Float32Array(rows * outputs)
    const given = session.place([['x', { values, shape: [rows, inputs] }]])
    await session.run(given, session.place([['y', { values: y, shape: [rows, outputs] }]]))
    return y
  }
  const [together, alone] = [await run(both), await run(both.subarray(0, inputs))]
  await session.release()
  return alone.every((value, i) => value === together[i])
}

for (const [kind, settings] of Object.entries(kinds)) {
  test(`${kind}: two tokens have the same logits together as apart, to the bit, if products with 8-bit weights do`, async t => {
    const { memory } = await randomLanguageModel(settings, VOCABULARY)
    const decoder = await Decoder.open({ network: networkOf(settings, VOCABULARY)!, memory, weights: 'int8' })
    t.is(await isExact(decoder), await roundsAlike())
    await decoder.close()
  })

  for (const weights of weightFormats) {
    test(`${kind}, ${weights}: texts that repeat themselves take fewer passes, and are the same`, async t => {
      const { memory } = await randomLanguageModel(settings, VOCABULARY)
      const init: DecoderInit = { network: networkOf(settings, VOCABULARY)!, memory, weights }
      const decoder = await Decoder.open(init)
      const clock = passClock()
      const paired = new CachedGenerator(decoder, VOCABULARY, new PairedPasses(decoder, clock))
      const plain = new CachedGenerator(await Decoder.open(init), VOCABULARY)
      const prompt = Array.from({ length: 24 }, (_, i) => (i % 6) + 1)
      for (const [seed, temperature] of [0, 0.3, 1].entries()) {
        const request = { prompt: [...prompt, seed], count: 96 - prompt.length - 1, temperature, seed }
        t.deepEqual(await written(paired, request), await written(plain, request))
      }
      // Each answer's first token comes with its prompt.
      const tokens = 3 * (96 - prompt.length - 2)
      t.is(clock.passes() < tokens, await isExact(decoder), `${clock.passes()} passes for ${tokens} tokens`)
      await Promise.all([paired.close(), plain.close()])
    })
  }
}

const path = process.env.MURMUR_TEST_GGUF
const withModel = path ? test : test.skip
withModel('a chat model (MURMUR_TEST_GGUF) answers the same with and without pairs, to the token', async t => {
  t.timeout(600_000)
  const opened = await openLanguageModel(
    path!,
    { audience: 'home', fetchShards: () => Promise.reject() },
    () => {},
    never,
  )
  const network = networkOf(opened.settings, opened.model.vocabulary)!
  const decoder = await Decoder.open({ network, memory: opened.memory, weights: 'int8', context: 512 })
  const plain = new CachedGenerator(decoder, opened.tokenizer.vocabulary)
  const paired = new CachedGenerator(decoder, opened.tokenizer.vocabulary, new PairedPasses(decoder, systemClock))
  const text =
    'The starling lives in large flocks. In the evening they gather over the reeds, and thousands turn at once.'
  for (const content of [`Copy this text: ${text}`, `Summarise: ${text}`, 'Why is the sky blue?', 'Count to 30.']) {
    const prompt = [...opened.begins, ...opened.tokenizer.encode(opened.chat([{ role: 'user', content }]))]
    const request = { prompt, count: 60, temperature: 0, seed: 0, ends: opened.ends }
    const expected = await written(plain, request)
    paired.forget() // what the other one has overwritten
    t.deepEqual(await written(paired, request), expected)
    plain.forget()
  }
  await decoder.close()
})
