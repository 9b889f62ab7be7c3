import test from 'ava'
import { ggufTokens } from '../../../../src/pretrained/gguf/gguf-tokens.ts'

const bytes = Array.from({ length: 256 }, (_, byte) => `<0x${byte.toString(16).toUpperCase().padStart(2, '0')}>`)
const merged = ['he', '▁t', 'th', '▁th']
const pieces = ['<unk>', '<s>', '</s>', ...bytes, '▁', 't', 'h', 'e', ...merged]

const metadata = new Map<string, number | string | readonly (number | string)[]>([
  ['tokenizer.ggml.model', 'llama'],
  ['tokenizer.ggml.tokens', pieces],
  ['tokenizer.ggml.scores', pieces.map(piece => (merged.includes(piece) ? -merged.indexOf(piece) : -1000))],
  ['tokenizer.ggml.token_type', pieces.map((_, id) => (id === 0 ? 2 : id < 3 ? 3 : 1))],
  ['tokenizer.ggml.bos_token_id', 1],
  ['tokenizer.ggml.eos_token_id', 2],
])

test('merges the pieces of SentencePiece by their scores, and spells out what is none', async t => {
  const { tokenizer, begins, ends } = await ggufTokens(metadata, 'tiny.gguf')
  const piecesOf = (text: string) => Array.from(tokenizer.encode(text), token => pieces[token])
  // `he` is merged first: no `▁th` comes to be.
  t.deepEqual(piecesOf('the the</s>'), ['▁t', 'he', '▁t', 'he', '</s>'])
  t.deepEqual(piecesOf('é'), ['▁', '<0xC3>', '<0xA9>'])
  t.is(tokenizer.decode(tokenizer.encode('the thé')), 'the thé')
  t.deepEqual([begins, ends], [[1], [2]])
})

test('words are split as the file names it: here digits one by one, or three at a time', async t => {
  const digits = [...'0123456789']
  const tokens = [...digits, ...digits.map(digit => `1${digit}`), '123']
  const merges = [...digits.map(digit => `1 ${digit}`), '12 3']
  const tokensOf = async (pre: string) => {
    const own = { model: 'gpt2', pre, tokens, merges }
    const fields = new Map(Object.entries(own).map(([key, value]) => [`tokenizer.ggml.${key}`, value]))
    const { tokenizer } = await ggufTokens(fields, 'tiny.gguf')
    return Array.from(tokenizer.encode('12312'), token => tokens[token])
  }
  t.deepEqual(await tokensOf('smollm'), ['1', '2', '3', '1', '2'])
  t.deepEqual(await tokensOf('llama-bpe'), ['123', '12'])
  t.deepEqual(await tokensOf('gpt-2'), ['123', '12'])
})
