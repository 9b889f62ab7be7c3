import test from 'ava'
import type { Tokenizer } from '../../../../src/compute/data/tokenizers/tokenizer.ts'
import type { InferenceGraph } from '../../../../src/compute/engine/engine.ts'
import { TextGenerator } from '../../../../src/compute/generate/generator.ts'
import { WindowGenerator } from '../../../../src/compute/generate/window-generator.ts'

const CONTEXT = 4
const VOCABULARY = 16

/** A causal model whose next token is the sum of the tokens and of the position it sees, modulo 10. */
function summingGraph(): InferenceGraph & { seen: number[][] } {
  const seen: number[][] = []
  return {
    seen,
    async run({ inputs }) {
      const tokens = Array.from(inputs!)
      seen.push(tokens)
      const logits = new Float32Array(CONTEXT * VOCABULARY)
      let sum = 0
      for (const [i, token] of tokens.entries()) {
        sum += token
        logits[i * VOCABULARY + ((sum + i) % 10)] = 1
        logits[i * VOCABULARY + 15] = 2 // more probable, but no symbol
      }
      return [logits]
    },
    release: async () => {},
  }
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

const greedy = { temperature: 0, seed: 0 }
const limits = { context: CONTEXT, symbols: 10 }
const never = new AbortController().signal

test('continues from the last position, and draws only tokens of the tokenizer', async t => {
  const graph = summingGraph()
  const tokens = await collect(
    new WindowGenerator(graph, limits).generate({ prompt: [1, 2], count: 2, ...greedy }, never),
  )
  t.deepEqual(
    tokens.map(({ token }) => token),
    [4, 9],
  )
  t.deepEqual(graph.seen, [
    [1, 2, 0, 0],
    [1, 2, 4, 0],
  ])
})

test('ends at a token after which the text is over', async t => {
  const generator = new WindowGenerator(summingGraph(), limits)
  t.deepEqual(await collect(generator.generate({ prompt: [1, 2], count: 2, ends: [4], ...greedy }, never)), [])
})

test('tells the probabilities of a token and of the most probable ones', async t => {
  const generator = new WindowGenerator(summingGraph(), limits)
  const [first] = await collect(generator.generate({ prompt: [1, 2], count: 1, alternatives: 2, ...greedy }, never))
  const expected = 1 - Math.log(Math.E + 9)
  t.true(Math.abs(first!.logProbability - expected) < 1e-6)
  t.deepEqual(
    first!.alternatives.map(({ token }) => token),
    [4, 0],
  )
})

test('stops when its signal fires, and needs a prompt and room for what follows', async t => {
  const generator = new WindowGenerator(summingGraph(), limits)
  const controller = new AbortController()
  const tokens = generator.generate({ prompt: [1], count: 3, ...greedy }, controller.signal)
  t.is((await tokens.next()).value?.token, 1)
  controller.abort(new Error('enough'))
  await t.throwsAsync(tokens.next(), { message: 'enough' })
  const refused = (prompt: number[], count: number) => generator.generate({ prompt, count, ...greedy }, never).next()
  await t.throwsAsync(refused([], 1), { code: 'USAGE', message: 'Expected a prompt of at least one token' })
  await t.throwsAsync(refused([1, 2], 3), { code: 'USAGE', message: /at most 4 tokens/ })
})

/** A token for each digit. */
const digits = {
  encode: (text: string) => Int32Array.from(text, Number),
  decoder: () => ({ push: (token: number) => `${token}`, end: () => '' }),
} as unknown as Tokenizer

test('a text that fills the context goes on from its newer half', async t => {
  const graph = summingGraph()
  const texts = new TextGenerator(new WindowGenerator(graph, limits), digits)
  t.is((await collect(texts.text({ prompt: '12', count: 5, ...greedy }, never))).join(''), '49494')
  t.deepEqual(graph.seen[2], [4, 9, 0, 0])
  await t.throwsAsync(collect(texts.text({ prompt: '1234', count: 1, ...greedy }, never)), {
    code: 'USAGE',
    message: "Expected a prompt shorter than the model's context of 4 tokens, got 4",
  })
})
