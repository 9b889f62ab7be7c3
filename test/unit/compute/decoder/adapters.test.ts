import test from 'ava'
import { CachedGenerator } from '../../../../src/compute/decoder/cached-generator.ts'
import { Decoder, type DecoderInit } from '../../../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { PairedPasses } from '../../../../src/compute/decoder/paired-passes.ts'
import { AdaptedGenerator } from '../../../../src/compute/generate/adapted-generator.ts'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import { adaptedLayers } from '../../../../src/compute/models/adapter.ts'
import { type AdapterChanges, adapterChanges } from '../../../../src/compute/models/adapter-changes.ts'
import type { SequenceModel } from '../../../../src/compute/models/model.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { addChanges } from '../../../support/add-changes.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'

const VOCABULARY = 50
const TOKENS = Int32Array.from({ length: 12 }, (_, i) => (i * 37 + 3) % VOCABULARY)
const never = new AbortController().signal

const kinds: Record<string, ModelConfig> = {
  gpt: { kind: 'gpt', layers: 2, width: 32, heads: 4, context: 24 },
  llama: {
    ...{ kind: 'llama', layers: 2, width: 64, heads: 4, keyValueHeads: 2, inner: 96, context: 24, tied: false },
    ...{ rotaryBase: 1000, epsilon: 1e-5 },
  },
}

function randomChanges(model: SequenceModel, rank: number, targets: string[] = []): AdapterChanges {
  const stream = random(`adapter ${rank}`)
  const values = new Map<string, Float32Array>()
  for (const { a, b, inputs, outputs } of adaptedLayers(model, targets)) {
    values.set(
      a,
      Float32Array.from({ length: rank * inputs }, () => 0.1 * stream.normal()),
    )
    values.set(
      b,
      Float32Array.from({ length: rank * outputs }, () => 0.1 * stream.normal()),
    )
  }
  return adapterChanges(model, { rank, alpha: 16, targets, context: 8 }, values)
}

const distance = (a: Float32Array, b: Float32Array): number =>
  a.reduce((most, value, i) => Math.max(most, Math.abs(value - b[i]!)), 0)

async function written(generator: TokenGenerator, prompt: readonly number[]): Promise<number[]> {
  const tokens: number[] = []
  for await (const { token } of generator.generate({ prompt, count: 12, temperature: 0, seed: 0 }, never))
    tokens.push(token)
  return tokens
}

for (const [kind, settings] of Object.entries(kinds)) {
  const open = async () => {
    const { model, memory } = await randomLanguageModel(settings, VOCABULARY)
    const some = kind === 'gpt' ? ['c_attn'] : ['v_proj', 'up_proj']
    const adapters = new Map([
      ['small', randomChanges(model, 2, some)],
      ['large', randomChanges(model, 5)],
    ])
    const init: DecoderInit = { network: networkOf(settings, VOCABULARY)!, memory }
    const merged = async (name: string) => {
      const own = { layout: memory.layout, parameters: sharedFloats(memory.parameters.length) }
      own.parameters.set(memory.parameters)
      addChanges(own, adapters.get(name)!)
      return await Decoder.open({ ...init, memory: own })
    }
    return { init: { ...init, adapters, sequences: 3 }, merged, plain: () => Decoder.open(init) }
  }

  test(`${kind}: weights that exceed one ONNX model give the same logits from several`, async t => {
    const { init } = await open()
    const logits = async (sessionBytes: number): Promise<Float32Array> => {
      const decoder = await Decoder.open({ ...init, weights: 'int8', sessionBytes })
      t.teardown(() => decoder.close())
      decoder.adapt(0, 'large')
      await decoder.run({ first: 0, lengths: [0], tokens: TOKENS.subarray(0, 5) })
      return await decoder.run({ first: 0, lengths: [5], tokens: TOKENS.subarray(5, 6) })
    }
    t.true(distance(await logits(1), await logits(Infinity)) < 1e-4)
  })

  test(`${kind}: sequences with different adapters in one pass have the logits of the merged models`, async t => {
    const { init, merged, plain } = await open()
    const together = await Decoder.open(init)
    const alone = [await merged('small'), await plain(), await merged('large')]
    together.adapt(0, 'small')
    together.adapt(1, 'small') // replaced
    together.adapt(1, undefined)
    together.adapt(2, 'large')
    const prompts = Int32Array.of(...TOKENS.subarray(0, 5), ...TOKENS.subarray(2, 7), ...TOKENS.subarray(4, 9))
    const logits = await together.run({ first: 0, lengths: [0, 0, 0], tokens: prompts })
    for (const [i, decoder] of alone.entries()) {
      const expected = await decoder.run({ first: 0, lengths: [0], tokens: prompts.subarray(5 * i, 5 * i + 5) })
      t.true(distance(logits.subarray(i * VOCABULARY, (i + 1) * VOCABULARY), expected) < 1e-4)
      t.is(i === 0, distance(logits.subarray(0, VOCABULARY), expected) < 1e-4) // they differ
    }
    await Promise.all([together, ...alone].map(decoder => decoder.close()))
  })

  test(`${kind}: texts with several adapters at once are those of the merged models, also where they begin alike`, async t => {
    const { init, merged, plain } = await open()
    const generator = new CachedGenerator(await Decoder.open(init), VOCABULARY)
    const prompt = [...TOKENS.subarray(0, 9)]
    const expected = []
    for (const decoder of [await plain(), await merged('small'), await merged('large')]) {
      expected.push(await written(new CachedGenerator(decoder, VOCABULARY), prompt))
      await decoder.close()
    }
    const all = [generator, new AdaptedGenerator(generator, 'small'), new AdaptedGenerator(generator, 'large')]
    t.deepEqual(await Promise.all(all.map(each => written(each, prompt))), expected)
    for (const i of [2, 0, 1]) t.deepEqual(await written(all[i]!, prompt), expected[i]!)
    const [, small] = all
    const reviewed = await small!.review([...prompt, ...expected[1]!], prompt.length, never)
    t.deepEqual(
      reviewed.map(({ best }) => best),
      expected[1],
    )
    await t.throwsAsync(written(new AdaptedGenerator(generator, 'other'), prompt), { code: 'USAGE', message: /other/ })
    await generator.close()
  })

  test(`${kind}: with an adapter, texts that repeat themselves are the same with and without pairs`, async t => {
    const { init } = await open()
    const decoder = await Decoder.open({ ...init, weights: 'int8' })
    const plain = new AdaptedGenerator(new CachedGenerator(decoder, VOCABULARY), 'large')
    const prompt = [1, 2, 3, 1, 2, 3, 1, 2, 3]
    const expected = await written(plain, prompt)
    const pairs = new CachedGenerator(decoder, VOCABULARY, new PairedPasses(decoder, systemClock))
    t.deepEqual(await written(new AdaptedGenerator(pairs, 'large'), prompt), expected)
    await decoder.close()
  })
}
