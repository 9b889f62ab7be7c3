import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { gpt2Tokenizer } from '../../src/compute/data/tokenizers/gpt2-tokenizer.ts'
import { huggingFaceTokenizer } from '../../src/compute/data/tokenizers/huggingface-tokenizer.ts'
import type { Tokenizer } from '../../src/compute/data/tokenizers/tokenizer.ts'
import { random } from '../../src/core/math/random.ts'
import { ggufTokens } from '../../src/pretrained/gguf/gguf-tokens.ts'
import { valuesOf } from '../../src/pretrained/gguf/header-bytes.ts'
import { tokenMetadata } from '../../src/pretrained/gguf/token-metadata.ts'
import { wordSplits } from '../../src/pretrained/gguf/word-splits.ts'
import { folderTokens } from '../../src/pretrained/huggingface/folder-tokens.ts'
import { hubFolder, runPython, SMOL_LM, withPython } from '../support/references.ts'
import { revealingTokenizer } from '../support/revealing-tokenizer.ts'
import { sentencePieceJson } from '../support/tiny-model-folder.ts'
import { metaspaceTokenizerJson } from '../support/tiny-tokenizer.ts'

const TRICKY = [
  ...'     \t\n\n\r\v\f\0\x04\x1c\x1d\x7f\x85\xa0\xad\u180e\u2003\u200b\u200d\u2028\u3000\ufeff\ufffd',
  ...'17½²٣Ⅷ５_-.,!$—▁aestKſ\u212aßİΣﬁé\u0301\u0323\u1112\u1161鯨𠀀🐳',
  ..."the|The|cup|2026|'s|'S|'ſ|'LL|'re|\r\n|ΟΔΟΣ|हिन्दी|👩‍🚀|__proto__|<s>|</s>|<left>|<right>".split('|'),
  ...['<|endoftext|>', '<|im_end|>', '<|im_'],
]

const ASSIGNED = Array.from({ length: 0xf0000 }, (_, code) => String.fromCodePoint(code)).filter(character =>
  /[^\p{Cn}\p{Cs}\p{Co}]/u.test(character),
)

/** Each tricky part alone, then random rows of them, mixed with other characters. */
function randomTexts(count: number, others: readonly string[] = ASSIGNED): string[] {
  const stream = random('unicode')
  const pick = (parts: readonly string[]): string => parts[stream.integer(parts.length)]!
  const part = (): string => pick(stream.integer(4) === 0 ? others : TRICKY)
  const text = (): string => Array.from({ length: stream.integer(24) }, part).join('')
  return [...TRICKY, ...Array.from({ length: count }, text)]
}

/** Python's classes of accents, punctuation and control characters lack what Unicode added after version 8. */
const OLD_CHARACTERS = ASSIGNED.filter(character => character < '\u0500')

interface Case {
  name: string
  /** What Python reads. */
  json: object
  /** @default of the same file */
  tokenizer?: Tokenizer
  decodes?: boolean
}

async function compare(t: ExecutionContext, cases: readonly Case[], texts: readonly string[]): Promise<void> {
  const request = { tokenizers: cases.map(({ json }) => json), texts }
  const results = await runPython<{ tokens: number[][]; texts: string[] }[]>('encode_texts.py', request)
  const mismatches: string[] = []
  for (const [c, { name, json, tokenizer, decodes }] of cases.entries()) {
    const { encode, decode } = tokenizer ?? (await huggingFaceTokenizer(json, name))
    const expected = results[c]!
    const report = (what: string, wrong: string[]): void => {
      const shortest = wrong.sort((a, b) => a.length - b.length)[0]
      if (shortest !== undefined) mismatches.push(`${name} ${what} ${wrong.length} otherwise: ${encodeURI(shortest)}`)
    }
    report(
      'encodes',
      texts.filter((text, i) => encode(text).join() !== expected.tokens[i]!.join()),
    )
    if (decodes)
      report(
        'decodes',
        texts.filter((_, i) => decode(expected.tokens[i]!) !== expected.texts[i]),
      )
  }
  t.deepEqual(mismatches, [])
}

const revealing = (steps: Parameters<typeof revealingTokenizer>[0]): Case => ({
  name: JSON.stringify(steps),
  json: revealingTokenizer(steps),
})

const splitNames = {
  [SMOL_LM]: 'smollm',
  'distilbert/distilgpt2': 'gpt-2',
  'HuggingFaceTB/SmolLM3-3B': 'llama-bpe',
  'allenai/OLMo-2-0425-1B-Instruct': 'dbrx',
}

for (const [name, pre] of Object.entries(splitNames)) {
  withPython(`${name} has Python's tokens, from its folder and as GGUF`, async t => {
    const model = await folderTokens(await hubFolder(name, { weights: false }), {})
    const { metadata, warnings } = await tokenMetadata({ ...model, name }, model.tokenizer.vocabulary)
    const aboutTokens = warnings.filter(warning => !warning.includes('end tokens')) // SmolLM3 has four
    t.deepEqual([metadata['tokenizer.ggml.pre']?.value, aboutTokens], [pre, []])
    const tokenizers = {
      folder: model.tokenizer,
      gguf: (await ggufTokens(valuesOf(metadata), name)).tokenizer,
      ...(pre === 'gpt-2' && { 'built-in': await gpt2Tokenizer() }),
    }
    const json = model.tokenizer.json()
    const cases = Object.entries(tokenizers).map(([name, tokenizer]) => ({ name, json, tokenizer, decodes: true }))
    await compare(t, cases, randomTexts(3000))
  })
}

for (const name of ['google-t5/t5-small', 'google-bert/bert-base-uncased']) {
  withPython(`${name} has Python's tokens`, async t => {
    const json = JSON.parse(await readFile(join(await hubFolder(name, { weights: false }), 'tokenizer.json'), 'utf8'))
    await compare(t, [{ name, json }], randomTexts(2000, name.includes('bert') ? OLD_CHARACTERS : ASSIGNED))
  })
}

withPython("SentencePiece vocabularies with byte fallback have Python's tokens", async t => {
  const always = metaspaceTokenizerJson() as { model: { vocab: object } }
  const vocab = Object.keys(always.model.vocab).map(token => [token, -1])
  const unigram = { ...always, model: { type: 'Unigram', vocab, unk_id: 0, byte_fallback: true } }
  const files = Object.entries({ always, first: sentencePieceJson(), unigram })
  await compare(
    t,
    files.map(([name, json]) => ({ name, json, decodes: true })),
    randomTexts(1000),
  )
})

const split = (Regex: string, behavior = 'Isolated', invert = false): object => ({
  type: 'Split',
  pattern: { Regex },
  behavior,
  invert,
})
const BEHAVIORS = ['Isolated', 'Removed', 'MergedWithPrevious', 'MergedWithNext', 'Contiguous']

withPython("pre-tokenizers find Python's words", async t => {
  const steps = [
    ...Object.values(wordSplits).map(({ preTokenizer }) => preTokenizer),
    ...BEHAVIORS.flatMap(behavior => [split('(\\s)', behavior), split('\\d|\\s', behavior, true)]),
    ...['\\w+', '[^\\w\\s]+', '\\b', '(?i:k|s|the)'].map(pattern => split(pattern)),
    ...[true, false].flatMap(flag => [
      { type: 'Digits', individual_digits: flag },
      { type: 'ByteLevel', add_prefix_space: true, trim_offsets: true, use_regex: flag },
      ...['always', 'first', 'never'].map(prepend_scheme => ({
        type: 'Metaspace',
        replacement: '▁',
        prepend_scheme,
        split: flag,
      })),
    ]),
    { type: 'Whitespace' },
    { type: 'WhitespaceSplit' },
    { type: 'FixedLength', length: 3 },
  ]
  await compare(
    t,
    steps.map(pre => revealing({ pre, added: [{ content: '<s>' }] })),
    randomTexts(500),
  )
  const punctuation = BEHAVIORS.map(behavior => revealing({ pre: { type: 'Punctuation', behavior } }))
  await compare(t, punctuation, randomTexts(300, OLD_CHARACTERS))
})

withPython("normalizers and added tokens work as Python's", async t => {
  const added = [
    { content: '<left>', lstrip: true },
    { content: '<right>', rstrip: true },
    { content: 'cup', single_word: true },
    { content: 'The', normalized: true },
    { content: '<|im_' },
    { content: '<|im_end|>', special: true },
  ]
  const strip = { type: 'Strip', strip_left: true, strip_right: true }
  const steps = [
    ...['NFC', 'NFD', 'NFKC', 'NFKD', 'Lowercase'].map(type => ({ type })),
    { type: 'Replace', pattern: { Regex: '\\s+' }, content: '$&' },
    { type: 'Sequence', normalizers: [strip, { type: 'Prepend', prepend: '▁' }] },
  ]
  await compare(
    t,
    steps.map(normalizer => revealing({ normalizer, added })),
    randomTexts(1000),
  )
  await compare(t, [revealing({ normalizer: { type: 'StripAccents' } })], randomTexts(300, OLD_CHARACTERS))
})

withPython('every assigned character has the class and the normal form that it has in Python', async t => {
  const texts = (around: (character: string) => string): string[] =>
    Array.from({ length: Math.ceil(ASSIGNED.length / 32) }, (_, i) =>
      ASSIGNED.slice(32 * i, 32 * i + 32)
        .map(around)
        .join(''),
    )
  await compare(
    t,
    [revealing({ pre: wordSplits['gpt-2'].preTokenizer })],
    texts(character => `a${character}!`),
  )
  // Between the marks of the highest and the lowest combining class, any other mark is reordered.
  await compare(
    t,
    [revealing({ normalizer: { type: 'NFKC' } })],
    texts(character => `\u0345${character}\u0334 `),
  )
})
