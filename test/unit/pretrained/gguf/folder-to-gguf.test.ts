import { stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import type { TokenizerJson } from '../../../../src/compute/data/tokenizers/tokenizer-json.ts'
import { hashFile } from '../../../../src/core/files/hash-file.ts'
import { folderToGguf } from '../../../../src/pretrained/gguf/folder-to-gguf.ts'
import { ggufTokens } from '../../../../src/pretrained/gguf/gguf-tokens.ts'
import { ggufMetadata, openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import { describeModelFolder } from '../../../../src/pretrained/huggingface/model-folder.ts'
import { loadModel } from '../../../../src/pretrained/load-model.ts'
import { FIRST_READER } from '../../../../src/run/migrations/model-folder.ts'
import { tinyLlama } from '../../../support/tiny-gguf.ts'
import { STOP, sentencePieceJson, specialIds, TEMPLATE, tinyModelFolder } from '../../../support/tiny-model-folder.ts'
import { tinyTokenizerJson } from '../../../support/tiny-tokenizer.ts'

const { signal } = new AbortController()
const openFolder = async (path: string) => await loadModel(await describeModelFolder(path))

// Runs pin these hashes: if one changes, stored runs no longer recognise their base. Releases up to 0.7.0 did not add the named <unk>.
const precisions = {
  bfloat16: {
    bytes: 2,
    round: (value: number) => Math.round(value * 64) / 64,
    sha256: '0b47edabfd3b7090f82ac4287eae8a6facba86ca285efe75e788545fd23978bb',
    earlier: '28ce237fec89dd56bfb126345429e9086932794fbf080de6f0dab1501f541889',
  },
  float16: {
    bytes: 2,
    round: Math.f16round,
    sha256: '90dd2d2c2ea1363b55f49beb1df406891d87e742eeae45948c8d3862a34052fe',
    earlier: 'a24ce59c6791e0fec45b477ad54e2ba08195416781948abb8217c7f64487ef8a',
  },
  float32: {
    bytes: 4,
    round: Math.fround,
    sha256: 'aa72248c844d0dcac0f9a9b1863fc17df46cf18a96293e612770496d5ac5601c',
    earlier: 'cf82302035a2109eafe2e13e3618906f7972bf26ce0ab0f3409a74f864f3006c',
  },
}

for (const [name, { bytes, round, sha256, earlier }] of Object.entries(precisions)) {
  test.serial(`${name} weights keep their values and size, in the same bytes every time`, async t => {
    const folder = await tinyModelFolder(t, { round })
    const path = join(folder, 'base.gguf')
    await folderToGguf(folder, path, signal)
    const [before, after] = [await openFolder(folder), await openGguf(path)]
    t.deepEqual(after.settings, before.settings)
    t.true(before.memory.parameters.every((value, i) => Object.is(value, after.memory.parameters[i])))
    t.is(Math.round((await stat(path)).size / before.memory.layout.length), bytes)
    t.is(await hashFile(path, signal), sha256)
    await folderToGguf(folder, path, signal, FIRST_READER)
    t.is(await hashFile(path, signal), earlier)
  })
}

test('a tokenizer that GGUF cannot name is kept, with template and special tokens', async t => {
  const tokenizer = { ...sentencePieceJson(), normalizer: { type: 'Lowercase' } }
  const folder = await tinyModelFolder(t, { tokenizer })
  await folderToGguf(folder, join(folder, 'base.gguf'), signal)
  const model = await openGguf(join(folder, 'base.gguf'))
  const { added_tokens: [unknown, ...added] = [], ...json } = model.tokenizer.json()
  t.deepEqual([unknown?.content, { ...json, added_tokens: added }], ['<unk>', tokenizer])
  t.deepEqual(model.chat.source, { jinja: TEMPLATE, bos_token: '<s>', eos_token: '</s>' })
  t.deepEqual([model.special, model.begins, model.ends], [specialIds, [specialIds.bos], [specialIds.eos, STOP]])
})

test('a template that was saved on Windows is the same template', async t => {
  const folder = await tinyModelFolder(t)
  await writeFile(join(folder, 'chat_template.jinja'), 'user\r\nassistant')
  t.is((await describeModelFolder(folder)).chat.source?.jinja, 'user\nassistant')
})

test('a quantized file keeps all end tokens and exact tokens, and warns where llama.cpp differs', async t => {
  const model = await openFolder(await tinyModelFolder(t))
  const path = join(model.path, 'int8.gguf')
  const planned = await planGguf(model, 'int8')
  t.regex(planned.warnings.join(), /llama\.cpp .* "a<unk>the"/)
  await writeGguf(path, planned, signal)
  const { ends, tokenizer } = await openGguf(path)
  t.deepEqual(ends, [specialIds.eos, STOP])
  t.is((await ggufMetadata(path)).get('tokenizer.ggml.eot_token_id'), STOP)
  t.deepEqual(tokenizer.encode('a</s>the'), model.tokenizer.encode('a</s>the'))
})

test('an older tokenizer.json without a type is quantized', async t => {
  const json: TokenizerJson = tinyTokenizerJson()
  const folder = await tinyModelFolder(t, { tokenizer: { ...json, model: { ...json.model, type: undefined } } })
  const path = join(folder, 'int8.gguf')
  await writeGguf(path, await planGguf(await openFolder(folder), 'int8'), signal)
  t.is((await ggufMetadata(path)).get('tokenizer.ggml.pre'), 'gpt-2')
})

test('the tokenizer of a file from elsewhere keeps the hash that stored runs pin', async t => {
  const metadata = { ...tinyLlama().metadata, 'tokenizer.huggingface.json': JSON.stringify(tinyTokenizerJson()) }
  const { tokenizer } = await ggufTokens(new Map(Object.entries(metadata)), 'tiny')
  t.is(tokenizer.id, 'sha256:ab48059ff3f8abe40669be93327cd2914d1ae1f28ac8570653353a5a229b64ed')
})
