import test from 'ava'
import { gpt2Tokenizer } from '../../../../src/compute/data/tokenizers/gpt2-tokenizer.ts'
import { huggingFaceTokenizer } from '../../../../src/compute/data/tokenizers/huggingface-tokenizer.ts'
import { wordSplits } from '../../../../src/pretrained/gguf/word-splits.ts'
import { revealingTokenizer } from '../../../support/revealing-tokenizer.ts'
import { metaspaceTokenizerJson } from '../../../support/tiny-tokenizer.ts'

const gpt2 = { pre: wordSplits['gpt-2'].preTokenizer }

/** In the expected words, `|` ends each, and `#` is an added token. test/reference compares with Python itself. */
const cases: Record<string, [steps: Parameters<typeof revealingTokenizer>[0], text: string, words: string]> = {
  'digits are those of Unicode': [{ pre: { type: 'Digits', individual_digits: true } }, 'a ½٣', 'a |½|٣|'],
  'U+0085 is white space': [gpt2, 'a \u0085b', 'a| |\u0085|b|'],
  'a byte order mark is no white space': [gpt2, 'a \ufeffb', 'a| \ufeff|b|'],
  'a letter of Unicode 17 is none yet': [gpt2, 'a\u{323b0}', 'a|\u{323b0}|'],
  'words have letters beyond ASCII': [{ pre: { type: 'Whitespace' } }, 'été, là', 'été|,|là|'],
  'the long s folds to s': [{ pre: wordSplits.qwen2.preTokenizer }, "it'ſo", "it|'ſ|o|"],
  'Metaspace splits': [{ pre: { type: 'Metaspace', replacement: '▁' } }, 'a b', '▁a|▁b|'],
  'lowercase has no final sigma': [{ normalizer: { type: 'Lowercase' } }, 'ΟΣ', 'οσ|'],
  'an added token strips Unicode white space': [
    { added: [{ content: 'xy', lstrip: true }] },
    '\ufeff\u0085xy',
    '\ufeff|#',
  ],
  'a single-word token is no part of a word': [{ added: [{ content: 'xy', single_word: true }] }, 'éxy xy', 'éxy |#'],
}

for (const [title, [steps, text, words]] of Object.entries(cases)) {
  test(title, async t => {
    const tokenizer = await huggingFaceTokenizer(revealingTokenizer(steps), 'test')
    const bytes = [...tokenizer.encode(text)].flatMap(token => [[token], [token - 256, 0x7c], [0x23]][token >> 8]!)
    t.is(Buffer.from(bytes).toString(), words)
  })
}

test('the built-in GPT-2 encodes a byte order mark like any other symbol', async t => {
  const { encode } = await gpt2Tokenizer()
  t.deepEqual([...encode('a \ufeffb')], [64, 27332, 119, 123, 65])
  t.deepEqual([...encode('\ufeff')], [171, 119, 123])
})

test('a byte order mark survives byte fallback', async t => {
  const { encode, decode } = await huggingFaceTokenizer(metaspaceTokenizerJson(), 'test')
  t.is(decode(encode('a\ufeffb')), 'a\ufeffb')
})
