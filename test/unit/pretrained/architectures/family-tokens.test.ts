import test, { type ExecutionContext } from 'ava'
import { parseImportedTokenizer, parseTokenizer } from '../../../../src/compute/data/tokenizers/parse-tokenizer.ts'
import type { TokenizerJson } from '../../../../src/compute/data/tokenizers/tokenizer-json.ts'
import { ggufTokens, tokenKinds } from '../../../../src/pretrained/gguf/gguf-tokens.ts'
import { type StoredValues, valuesOf } from '../../../../src/pretrained/gguf/header-bytes.ts'
import { nameForLlamaCpp } from '../../../../src/pretrained/gguf/stripped-spaces.ts'
import { tokenMetadata } from '../../../../src/pretrained/gguf/token-metadata.ts'
import { folderTokens } from '../../../../src/pretrained/huggingface/folder-tokens.ts'
import type { ModelTokens } from '../../../../src/pretrained/language-model.ts'
import { STOP, sentencePieceJson, tinyModelFolder } from '../../../support/tiny-model-folder.ts'

const json: TokenizerJson = sentencePieceJson()

async function withTokens(t: ExecutionContext, more: object[], config = {}): Promise<ModelTokens & { name: string }> {
  const added = more.map((token, i) => ({ id: STOP + 1 + i, special: true, normalized: false, ...token }))
  const tokenizer = { ...json, added_tokens: [...json.added_tokens!, ...added] }
  return { ...(await folderTokens(await tinyModelFolder(t, { tokenizer }), config)), name: 'tuned' }
}

/** Only the keys that llama.cpp's converter writes too. */
async function converted(model: ModelTokens & { name: string }): Promise<StoredValues> {
  const { metadata } = await tokenMetadata(model, model.tokenizer.vocabulary)
  return Object.fromEntries(Object.entries(metadata).filter(([key]) => !key.includes('murmur')))
}

test("Gemma's image token, which has no embedding, is dropped", async t => {
  const { tokenizer } = await withTokens(t, [{ content: '<image_soft_token>' }], { vocab_size: STOP + 1 })
  t.is(tokenizer.vocabulary, STOP + 1)
})

test("Gemma's GGUF ends at <end_of_turn> and not at </s>, and has runs of spaces as normal tokens", async t => {
  const model = await withTokens(t, [{ content: '<end_of_turn>' }, { content: '▁▁▁', special: false }])
  const metadata = valuesOf(await converted({ ...model, ends: [STOP], special: { eos: STOP } }))
  t.deepEqual((await ggufTokens(metadata, 'gemma')).ends, [STOP, STOP + 1])
  t.is((metadata.get('tokenizer.ggml.token_type') as number[]).at(-1), tokenKinds.normal)
})

test("Phi-3's special tokens swallow whitespace under the name that an export gets", async t => {
  const model = await withTokens(t, [
    { content: '<|end|>', rstrip: true },
    { content: '<|endoftext|>' },
    { content: '<unk>', id: 0 },
  ])
  const metadata = new Map(valuesOf(await converted(model))).set('general.architecture', 'phi3')
  const lengthAs = async (name: string): Promise<number> =>
    (await ggufTokens(metadata.set('general.name', name), name)).tokenizer.encode('<|end|>\n').length
  t.is(await lengthAs(nameForLlamaCpp(model, 'phi3')), 1)
  t.true((await lengthAs(model.name)) > 1)
})

test('BPE settings that would be ignored are refused by name, except in a stored run', async t => {
  for (const [key, value] of Object.entries({ dropout: 0.1, continuing_subword_prefix: '##' })) {
    const content = Buffer.from(JSON.stringify({ ...json, model: { ...json.model, [key]: value } }))
    await t.notThrowsAsync(parseTokenizer(content, 'x'))
    await t.throwsAsync(parseImportedTokenizer(content, 'x'), {
      message: new RegExp(`without ${key}`),
    })
  }
})
