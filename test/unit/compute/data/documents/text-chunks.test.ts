import test from 'ava'
import { textChunks } from '../../../../../src/compute/data/documents/document-source.ts'
import { openTokenizer } from '../../../../../src/compute/data/tokenizers/open-tokenizer.ts'
import { strangeText } from '../../../../support/strange-text.ts'

const chunksOf = (...pieces: string[]) => Array.fromAsync(textChunks(pieces))

test('chunks add up to the whole text and give the same tokens, however it was read', async t => {
  const text = strangeText(1_500_000)
  const chunks = await chunksOf(text)
  t.true(chunks.length > 10)
  t.is(chunks.join(''), text)
  t.deepEqual(await chunksOf(...text.match(/.{1,1000}/gsu)!), chunks)
  const { encode } = await openTokenizer({ kind: 'gpt2' }, '/')
  t.is(chunks.map(chunk => encode(chunk).join()).join(), encode(text).join())
})

test('text is not cut before white space outside ASCII', async t => {
  // The last character of the first window is a space after a no-break space: the border is the one far before.
  t.is((await chunksOf(`ab ${'c'.repeat(64 * 1024 - 5)}\u00a0 de`))[0], 'ab')
})

test('text without white space is cut between characters', async t => {
  const dense = `a${'𝄞'.repeat(80_000)}`
  const chunks = await chunksOf(dense)
  t.is(chunks.join(''), dense)
  t.deepEqual(
    chunks.map(chunk => chunk.isWellFormed()),
    [true, true, true],
  )
  t.deepEqual(await chunksOf(''), [])
})
