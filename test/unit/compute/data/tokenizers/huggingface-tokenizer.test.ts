import test from 'ava'
import { huggingFaceTokenizer } from '../../../../../src/compute/data/tokenizers/huggingface-tokenizer.ts'
import type { TokenizerJson } from '../../../../../src/compute/data/tokenizers/tokenizer-json.ts'
import { metaspaceTokenizerJson } from '../../../../support/tiny-tokenizer.ts'

test('a text that goes on has the space in front of its first word, and one that begins has none', async t => {
  const tokenizer = await huggingFaceTokenizer(metaspaceTokenizerJson() as TokenizerJson, 'test')
  const tokens = tokenizer.encode('a that')
  const rest = [...tokens].slice(2)
  const written = (after?: number) => {
    const decoder = tokenizer.decoder(after)
    return rest.map(token => decoder.push(token)).join('') + decoder.end()
  }
  t.is(written(tokens[1]), ' that')
  t.is(written(), 'that')
  t.is(new TextDecoder().decode(tokenizer.bytesOf(rest[0]!)), ' th')
})
