import test from 'ava'
import { PersonalData } from '../../../../src/compute/data/personal/personal-data.ts'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { huggingFaceTokenizer } from '../../../../src/compute/data/tokenizers/huggingface-tokenizer.ts'
import type { TokenizerJson } from '../../../../src/compute/data/tokenizers/tokenizer-json.ts'
import { Placeholders } from '../../../../src/serve/redaction/placeholders.ts'
import { RedactedModels } from '../../../../src/serve/redaction/redacted-models.ts'
import { TokenRedaction } from '../../../../src/serve/redaction/token-redaction.ts'
import { ScriptedLargerModels } from '../../../support/scripted-larger-models.ts'
import { tinyTokenizerJson } from '../../../support/tiny-tokenizer.ts'

const data = new PersonalData(['Ann'])
const { signal } = new AbortController()

test('only tokens with personal data change, and the same data always has the same placeholder', async t => {
  const tokenizer = await huggingFaceTokenizer(tinyTokenizerJson() as TokenizerJson, 'tiny')
  const redaction = new TokenRedaction(tokenizer, data, new Placeholders())
  const text = 'the whale Ann (ann@example.org,5551234567) and the whale Ann, ü'
  const whole = [tokenizer.vocabulary - 1, ...tokenizer.encode(text)]
  const { tokens, places } = redaction.apply(whole)
  const redacted = 'the whale [name-1] ([mail-2],[number-3]) and the whale [name-1], ü'
  t.is(tokenizer.decode(tokens.slice(1)), redacted)
  t.is(places.length, whole.length)
  for (const [i, place] of places.entries()) if (place !== undefined) t.is(tokens[place], whole[i])
  const replaced = whole.filter((_, i) => places[i] === undefined)
  t.is(tokenizer.decode(replaced), 'Annann@example.org5551234567Ann')
  t.deepEqual(redaction.apply(tokens).tokens, tokens)
})

test('the beginning of data that a text contains in full is left out at its end, wherever that is cut', t => {
  const redaction = new TokenRedaction(byteTokenizer, data, new Placeholders())
  const text = byteTokenizer.encode('I am jürgen@example.org and 4111 1111 1111 1111: ')
  for (const repeated of ['jürgen@example.org', '4111 1111 1111 1111']) {
    const whole = byteTokenizer.encode(repeated)
    for (let length = 1; length < whole.length; length++) {
      const { tokens, places } = redaction.apply([...text, ...whole.subarray(0, length)])
      t.is(byteTokenizer.decode(tokens), 'I am [mail-1] and [card-2]: ')
      t.is(
        places.findLastIndex(place => place !== undefined),
        text.length - 1,
      )
    }
  }
})

test('an answer has the data back in its place, however its placeholders are cut', t => {
  const placeholders = new Placeholders()
  placeholders.for('name', 'Ann')
  const text = 'Dear [name-1], [name-2] or [na'
  const decoder = placeholders.restoring(byteTokenizer).decoder()
  const pieces = [...byteTokenizer.encode(text)].map(token => decoder.push(token))
  t.deepEqual(pieces.filter(Boolean).slice(0, 7), ['D', 'e', 'a', 'r', ' ', 'Ann', ','])
  t.is(pieces.join('') + decoder.end(), 'Dear Ann, [name-2] or [na')
})

test('larger models never see personal data, and have nothing to say about it', async t => {
  const larger = new ScriptedLargerModels(1000)
  const models = new RedactedModels(larger, new TokenRedaction(byteTokenizer, data, new Placeholders()))
  const prompt = [...byteTokenizer.encode('Write to ann@example.org: ')]
  for await (const _ of models.generate({ prompt, count: 1, seed: 0 }, signal));
  t.deepEqual(larger.writer.prompts, ['Write to [mail-1]: '])

  larger.writer.text = 'Dear [name-2]!'
  const answer = [...byteTokenizer.encode('Hear Ann!')]
  const { tokens } = await models.review([...prompt, ...answer], prompt.length, signal)
  t.is(byteTokenizer.decode(tokens.map(({ best }) => best)), 'Dear Ann!')
})
