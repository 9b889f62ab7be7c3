import test from 'ava'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { generateAnswers, generatesExactly } from '../../../../src/compute/generate/generated-answers.ts'
import { scoreExamples } from '../../../../src/compute/generate/score-examples.ts'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'

/** The score on the answer "yes" of a model that says this; a dot ends an answer. */
async function scoreOf(said: string, tokenizer = byteTokenizer) {
  const tokens = [...Buffer.from(said)]
  const generator = {
    context: 100,
    review: async () => [0, 1, 2, 3].map(i => ({ best: tokens[i] ?? 0, logProbability: -i })),
    async *generate() {
      for (const token of tokens.slice(0, -1)) yield { token }
    },
  } as unknown as TokenGenerator
  const set = {
    sizes: [5],
    at: () => ({ tokens: [...Buffer.from('?yes.')], trained: [false, true, true, true, true] }),
  }
  return await scoreExamples({ generator, tokenizer, ends: [46] }, set, new AbortController().signal)
}

test('an answer is exact if its text is, but for white space around it', async t => {
  for (const said of ['yes.', ' yes.', 'yes\n.']) t.is((await scoreOf(said)).metrics.exactMatch, 1, said)
  for (const said of ['no.', 'ye.', 'yes sir.', 'Yes.', '.']) t.is((await scoreOf(said)).metrics.exactMatch, 0, said)
  t.like(await scoreOf('Yes.'), { loss: 1.5, tokens: 4, metrics: { accuracy: 0.75 } })
})

test('checking for an exact match stops at the first token that rules it out', async t => {
  const checked = async (said: string, answer: string) => {
    let read = 0
    const generator = {
      context: 100,
      async *generate() {
        for (const token of Buffer.from(said)) {
          read++
          yield { token }
        }
      },
    } as unknown as TokenGenerator
    const model = { generator, tokenizer: byteTokenizer, ends: [46] }
    const wanted = { prompt: [63], answer: [...Buffer.from(`${answer}.`)] }
    return [await generatesExactly(model, wanted, new AbortController().signal), read]
  }
  const breaks = '\n'.repeat(30)
  t.deepEqual(await checked(' yet again', 'yes'), [false, 4])
  t.deepEqual(await checked(breaks, 'yes'), [false, 4])
  t.deepEqual(await checked(` y${breaks}`, 'yes'), [false, 3])
  t.deepEqual(await checked(` yes${breaks}`, 'yes'), [false, 7])
  t.deepEqual(await checked(' ye', 'yes'), [false, 3])
  t.deepEqual(await checked('\n\n😀     a\n', '😀     a'), [true, 13])
})

test('bits per byte do not depend on how the end token is spelled', async t => {
  const byteLength = (tokens: Iterable<number>) => String.fromCharCode(...tokens).replace('.', '<|endoftext|>').length
  t.is((await scoreOf('yes.', { ...byteTokenizer, byteLength })).bytesPerToken, 1)
})

test('an answer ends if the model stops within twice the reference and 32 tokens', async t => {
  const answerOf = async (length: number) => {
    const generator = {
      context: 100,
      async *generate({ count }: { count: number }) {
        for (let i = 0; i < Math.min(count, length); i++) yield { token: 97 }
      },
    } as unknown as TokenGenerator
    const model = { generator, tokenizer: byteTokenizer, ends: [46] }
    return (await generateAnswers(model, [{ prompt: [63], answer: [97, 46] }], new AbortController().signal))[0]
  }
  t.deepEqual(await answerOf(1), { text: 'a', ended: true, chrF: 100 })
  t.like(await answerOf(Infinity), { text: 'a'.repeat(36), ended: false })
})
