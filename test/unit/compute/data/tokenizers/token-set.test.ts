import test from 'ava'
import { byteTokenizer } from '../../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { gpt2Tokenizer } from '../../../../../src/compute/data/tokenizers/gpt2-tokenizer.ts'
import { huggingFaceTokenizer } from '../../../../../src/compute/data/tokenizers/huggingface-tokenizer.ts'
import { tokenSet } from '../../../../../src/compute/data/tokenizers/tokenizer.ts'

test('the same tokens are recognised whatever file a tokenizer comes from, and others are not', async t => {
  for (const tokenizer of [byteTokenizer, await gpt2Tokenizer()]) {
    const set = tokenSet(tokenizer)
    const copy = await huggingFaceTokenizer(structuredClone(tokenizer.json()), 'copy')
    t.deepEqual(tokenSet(copy), set)
    const swapped = (token: number) => tokenizer.bytesOf(token < 2 ? 1 - token : token)
    t.notDeepEqual(tokenSet({ ...tokenizer, bytesOf: swapped }), set)
  }
})
