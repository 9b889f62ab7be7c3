import test from 'ava'
import { BlockSession } from '../../../../src/compute/decoder/block-session.ts'
import { Decoder } from '../../../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { openGenerator } from '../../../../src/compute/decoder/open-generator.ts'
import { WorkerGenerator } from '../../../../src/compute/decoder/worker-generator.ts'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import { BlockRow } from '../../../../src/compute/lending/block-row.ts'
import { openWorkerBlocks } from '../../../../src/compute/lending/worker-blocks.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'

const never = new AbortController().signal
const CONTEXT = 24
const VOCABULARY = 50
const SEQUENCES = 3
const TOKENS = Int32Array.from({ length: CONTEXT }, (_, i) => (i * 37 + 3) % VOCABULARY)

const models: Record<string, ModelConfig> = {
  gpt: { kind: 'gpt', layers: 3, width: 32, heads: 4, context: CONTEXT },
  llama: {
    ...{ kind: 'llama', layers: 3, width: 64, heads: 4, keyValueHeads: 2, inner: 96, context: CONTEXT },
    ...{ rotaryBase: 1000, epsilon: 1e-5, tied: true },
  },
}

/** In the middle, and at the end. */
const cuts = [
  { first: 1, count: 1 },
  { first: 1, count: 2 },
]

for (const [kind, settings] of Object.entries(models)) {
  test(`${kind}: two threads write together what one does`, async t => {
    const { model, memory } = await randomLanguageModel(settings, VOCABULARY)
    const network = networkOf(settings, VOCABULARY)!
    const writing = { settings, model, memory, tokenizer: { vocabulary: VOCABULARY } }
    const options = { weights: 'float32', threads: 1, sequences: 2, context: CONTEXT } as const
    const networkOfBlock = (i: number) => ({ ...network, blocks: network.blocks.slice(i, i + 1) })
    const part = (i: number) => ({
      blocks: { ...options, memory, network: networkOfBlock(i), result: 'states' } as const,
    })
    const blocks = await openWorkerBlocks([part(1), part(2)], never)
    const whole = await openGenerator(writing, options)
    const decoder = { ...options, memory, network: { ...network, blocks: [] } }
    const parts = [{ open: { decoder, symbols: VOCABULARY } }, part(0), { elsewhere: blocks }]
    const split = await WorkerGenerator.openPieces(parts, CONTEXT)
    const write = async (generator: TokenGenerator, seed: number) => {
      const request = { prompt: [...TOKENS.subarray(0, 5 + seed)], count: 10, seed }
      const tokens: number[] = []
      for await (const { token } of generator.generate(request, never)) tokens.push(token)
      return tokens
    }
    const all = (generator: TokenGenerator) => Promise.all([0, 1, 2].map(seed => write(generator, seed)))
    t.deepEqual(await all(split), await all(whole))
    await blocks.close()
    await t.throwsAsync(write(split, 3), { code: 'BACKEND_UNAVAILABLE' })
    await Promise.all([whole.close(), split.close()])
  })

  for (const { first, count } of cuts) {
    test(`${kind}: blocks ${first} to ${first + count - 1} elsewhere, the logits are the same`, async t => {
      const { memory } = await randomLanguageModel(settings, VOCABULARY)
      const network = networkOf(settings, VOCABULARY)!
      const of = (from: number, to?: number) => ({ ...network, blocks: network.blocks.slice(from, to) })
      const own = { memory, weights: 'float32', threads: 1, sequences: SEQUENCES, context: CONTEXT } as const
      const open = (from: number, to: number) => BlockSession.open({ ...own, network: of(from, to), result: 'states' })
      const before = new BlockRow()
      const sessions = [await open(0, first), await open(first, first + count)]
      for (const session of sessions) before.add(session)
      const whole = await Decoder.open({ network, memory, sequences: SEQUENCES })
      const split = await Decoder.open({ ...own, network: of(first + count), before })
      const steps = [
        { first: 0, lengths: [0], tokens: TOKENS.subarray(0, 7), wanted: Int32Array.of(0, 6) },
        { first: 0, lengths: [7], tokens: TOKENS.subarray(7, 16) },
        { first: 2, lengths: [0], tokens: TOKENS.subarray(3, 6) },
        { first: 0, lengths: [16, 0, 3], tokens: TOKENS.subarray(16, 19) },
      ]
      for (const step of steps) {
        const [expected, logits] = [await whole.run(step), await split.run(step)]
        t.is(logits.length, expected.length)
        t.true(logits.every((value, i) => Math.abs(value - expected[i]!) < 1e-5))
      }
      for (const each of [whole, split, ...sessions]) await each.close()
    })
  }
}
