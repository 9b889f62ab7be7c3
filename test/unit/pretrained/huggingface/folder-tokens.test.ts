import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { fingerprint } from '../../../../src/pretrained/fingerprint.ts'
import { describeModelFolder } from '../../../../src/pretrained/huggingface/model-folder.ts'
import { openNamedTokenizer } from '../../../../src/run/model/run-tokenizer.ts'
import {
  CHATML,
  configured,
  type Edits,
  edit,
  FIRST_FREE,
  IM_END,
  tokenFolder,
} from '../../../support/token-folders.ts'

const read = async (edits: Edits, rows?: number) => await describeModelFolder(await tokenFolder(edits, {}, rows))
const declaring = (id: number, content: string): Edits => configured({ added_tokens_decoder: { [id]: { content } } })
const question = [{ role: 'user', content: 'Hi' }] as const

test('a token that only added_tokens_decoder declares stays whole, and can end a text', async t => {
  const folder = await tokenFolder({
    ...declaring(FIRST_FREE, '<case>'),
    'generation_config.json': { eos_token_id: FIRST_FREE },
  })
  const { tokenizer, ends } = await describeModelFolder(folder)
  t.deepEqual(
    [[...tokenizer.encode('a<case>')], ends],
    [
      [97, FIRST_FREE],
      [FIRST_FREE, IM_END],
    ],
  )
  t.is((await openNamedTokenizer({ kind: 'file', file: folder, sha256: '' }, '.')).id, tokenizer.id)
})

test('a declared token without an embedding stays text, and an end token without a text does not count', async t => {
  const { tokenizer, ends } = await read(
    { ...declaring(FIRST_FREE, '<c>'), 'generation_config.json': { eos_token_id: 50256 } },
    FIRST_FREE,
  )
  t.deepEqual([[...tokenizer.encode('<c>')], ends], [[60, 99, 62], [IM_END]])
})

test("the processor's template serves where the tokenizer has none", async t => {
  const { chat } = await read({
    ...configured({ chat_template: undefined }),
    'chat_template.json': { chat_template: CHATML },
  })
  t.is(chat(question), '<|im_start|>user\nHi<|im_end|><|im_start|>assistant\n')
})

test('an empty template counts as none', async t => {
  t.is((await read({ 'chat_template.jinja': '\n' })).chat(question), 'Hi')
})

test('what murmur would read otherwise than transformers is refused by name, in one line', async t => {
  const refusals: [Edits, RegExp][] = [
    [configured({ split_special_tokens: true }), /sets split_special_tokens/],
    [configured({ sanitize_control_tokens: true }), /sets sanitize_control_tokens/],
    [configured({ fast_tokenizer_files: ['tokenizer.4.0.0.json'] }), /sets fast_tokenizer_files/],
    [declaring(270, '<c>'), /added_tokens_decoder .* gives "<c>" the id 270, but transformers would number it 260/],
    [declaring(IM_END, '<c>'), /the id 259, which tokenizer\.json gives to "<\|im_end\|>"/],
    [{ 'added_tokens.json': { '<c>': 270 } }, /added_tokens\.json gives "<c>" the id 270/],
    [{ 'added_tokens.json': { '<c>': 'next' } }, /added_tokens\.json: <c>, found "next"/],
    [configured({ added_tokens_decoder: { first: '<c>' } }), /tokenizer_config\.json: added_tokens_decoder/],
    [{ 'additional_chat_templates/rag.jinja': CHATML }, /template named default, found \["rag"\]/],
    [{ 'generation_config.json': '{\n"top_k": 3,\n}' }, /generation_config\.json, but line 3 is not valid/],
    [{ ...configured({ chat_template: null }), 'chat_template.json': '{' }, /JSON in chat_template\.json/],
  ]
  for (const [edits, message] of refusals) {
    const error = await t.throwsAsync(read(edits), { code: 'CHECKPOINT_INVALID', message })
    t.notRegex(error!.message, /\n/)
  }
})

test('files that were saved on Windows give the same tokens, template and settings', async t => {
  const folder = await tokenFolder({
    ...configured({ chat_template: undefined }),
    'added_tokens.json': { '<é>': FIRST_FREE },
    'chat_template.json': { chat_template: CHATML },
    'generation_config.json': { top_k: 3 },
  })
  const summary = async () => {
    const { tokenizer, chat, generation } = await describeModelFolder(folder)
    return [[...tokenizer.encode('<é>')], chat.source?.jinja, generation]
  }
  for (const name of ['added_tokens.json', 'chat_template.json', 'generation_config.json'])
    await edit(folder, { [name]: `\ufeff${readFileSync(join(folder, name), 'utf8')}\r\n` })
  t.deepEqual(await summary(), [[FIRST_FREE], CHATML, { top_k: 3 }])
})

test('a template with a name belongs to the fingerprint', async t => {
  const folder = await tokenFolder()
  const before = await fingerprint(folder)
  t.notDeepEqual(await fingerprint(await edit(folder, { 'additional_chat_templates/tool_use.jinja': CHATML })), before)
})
