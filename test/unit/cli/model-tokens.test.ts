import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import fs from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { sha256Of } from '../../../src/core/bytes/sha256.ts'
import { ggufMetadata } from '../../../src/pretrained/gguf/open-gguf.ts'
import { ggufGeneration } from '../../../src/pretrained/gguf/stored-sampling.ts'
import { openAdapters } from '../../../src/run/adapters/open-adapters.ts'
import { readRunSpecification, runPaths } from '../../../src/run/checkpoint/run-directory.ts'
import { streamLanguageModel } from '../../../src/run/model/open-language-model.ts'
import { fetchShards } from '../../../src/tasks/models/fetch-models.ts'
import { fileWith, folderWith, jsonl } from '../../support/data-files.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'
import { failing, replaceBuiltin } from '../../support/replace-builtin.ts'
import {
  CHATML,
  chatTokenizer,
  configured,
  type Edits,
  edit,
  FIRST_FREE,
  IM_START,
  tokenFolder,
} from '../../support/token-folders.ts'

process.env.XDG_CACHE_HOME = folderWith({})

const { signal } = new AbortController()
const murmur = (...args: string[]) => murmurInProcess(...args).ended
const open = (path: string) => streamLanguageModel(path, { fetchShards, audience: 'home' }, () => {}, signal)
const rows = Array.from({ length: 8 }, (_, i) => ({ prompt: `parcel ${i}`, completion: 'here' }))
const chats = rows.map(({ prompt, completion }) => ({
  messages: [
    { role: 'user', content: prompt },
    { role: 'assistant', content: completion },
  ],
}))
const [pairs, conversations] = [fileWith('pairs.jsonl', jsonl(rows)), fileWith('chats.jsonl', jsonl(chats))]
const train = (run: string, ...args: string[]) =>
  murmur('train', '--data', conversations, '--steps', '1', '--threads', '1', '-d', run, ...args)

const SAMPLING = { do_sample: true, temperature: 0.6, top_k: 20, top_p: 0.95, repetition_penalty: 1.1 }
const base = await tokenFolder({ 'generation_config.json': { ...SAMPLING, custom_generate: 'someone/code' } })
const run = folderWith({})
test.before(() => train(run, '--base', base))

test.serial("a run's exports keep the base's sampling settings", async t => {
  const out = folderWith({})
  const { stdout } = await murmur('export', run, '--huggingface', out, '--gguf', join(out, 'a.gguf'), '--json')
  t.is(JSON.parse(stdout).gguf.bytes, statSync(join(out, 'a.gguf')).size)
  const { bos_token_id, eos_token_id, pad_token_id, ...kept } = JSON.parse(
    readFileSync(join(out, 'generation_config.json'), 'utf8'),
  )
  t.deepEqual(kept, SAMPLING)
  const metadata = new Map(await ggufMetadata(join(out, 'a.gguf')))
  t.true(metadata.delete('murmur.generation_config'))
  t.deepEqual(ggufGeneration(metadata, 'as llama.cpp reads it'), { generation: SAMPLING })
  t.regex(
    readFileSync(join(out, 'a.Modelfile'), 'utf8'),
    /"""\nPARAMETER num_ctx 256\nPARAMETER temperature 0\.6\n.*PARAMETER repeat_penalty 1\.1\n$/s,
  )
})

const contentsOf = (folder: string): object =>
  Object.fromEntries(
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(name => {
      const path = join(folder, name)
      return [name, statSync(path).isFile() && sha256Of(readFileSync(path))]
    }),
  )

const allKinds = (out: string): string[] => [
  ...['--huggingface', join(out, 'model'), '--peft', join(out, 'peft')],
  ...['--gguf', join(out, 'a.gguf'), '--onnx', join(out, 'a.onnx'), '--force'],
]

test.serial('an export that fails at any file leaves every former file as it was', async t => {
  const out = folderWith({})
  await murmur('export', run, ...allKinds(out))
  const names = Object.entries(contentsOf(out)).flatMap(([name, hash]) => (hash ? name : []))
  await edit(out, Object.fromEntries([...names, 'model/chat_template.jinja'].map(name => [name, `former ${name}`])))
  const [before, empty] = [contentsOf(out), folderWith({})]
  const { writeFile } = fs
  let full = ''
  replaceBuiltin(t, fs, {
    writeFile: (path, ...rest) =>
      String(path).includes(full) ? failing('write', 'ENOSPC')() : writeFile(path, ...rest),
  })
  for (full of ['a.onnx', 'model.safetensors', join('adapter', 'adapter_config.json'), 'README.md', 'a.Modelfile'])
    for (const folder of [out, empty])
      await t.throwsAsync(murmur('export', run, ...allKinds(folder)), { code: 'STORAGE_FAILED', message: /ENOSPC/ })
  t.deepEqual([contentsOf(out), contentsOf(empty)], [before, {}])

  // The last file cannot take its place, when all others have taken theirs.
  full = 'no file'
  rmSync(join(out, 'a.Modelfile'))
  mkdirSync(join(out, 'a.Modelfile'))
  await t.throwsAsync(murmur('export', run, ...allKinds(out)), { code: 'STORAGE_FAILED', message: /a\.Modelfile/ })
  t.deepEqual(contentsOf(out), { ...before, 'a.Modelfile': false })
})

test.serial('only conversations that meet no template cause a note', async t => {
  const bare = await tokenFolder(configured({ chat_template: undefined }))
  const says = async (...args: string[]): Promise<boolean> => {
    const { stdout, stderr } = await murmur(...args)
    return /has no chat template/.test(stdout + stderr)
  }
  t.true(await says('data', conversations, '--base', bare))
  t.true(
    await says(
      'train',
      '--data',
      conversations,
      '--steps',
      '1',
      '--threads',
      '1',
      '-d',
      folderWith({}),
      '--base',
      bare,
    ),
  )
  t.true(await says('generate', bare, '--chat', '--prompt', 'Hi', '--tokens', '1', '--threads', '1'))
  t.false(await says('data', pairs, '--base', bare))
  t.false(await says('data', conversations, '--base', base))
  t.false(await says('data', conversations))
})

async function adapterWith(edits: Edits): Promise<string> {
  const folder = folderWith({})
  await murmur('export', run, '--peft', folder)
  return await edit(folder, edits)
}

const RENAMED = {
  'tokenizer.json': chatTokenizer('<new>'),
  ...configured({ chat_template: CHATML.replaceAll('<|im_start|>', '<new>') }),
}

test.serial('an adapter is served with its own tokens, and a run on the same base refuses them by name', async t => {
  const adapter = await adapterWith(RENAMED)
  const served = await openAdapters([adapter], await open(base), () => {}, signal, { audience: 'home' })
  for (const { tokenizer, chat } of [await open(adapter), ...served.values()])
    t.is(tokenizer.encode(chat([{ role: 'user', content: 'Hi' }]))[0], IM_START)
  const again = folderWith({})
  await t.throwsAsync(train(again, '--weights', adapter), {
    code: 'MODEL_MISMATCH',
    message: /has "<new>" as token 258, but the base has "<\|im_start\|>"/,
  })
  await t.notThrowsAsync(train(folderWith({}), '--weights', adapter, '--base', await tokenFolder(RENAMED)))
})

test.serial('the base fills in what the folder of an adapter lacks', async t => {
  const alone = { 'tokenizer.json': null, 'tokenizer_config.json': null, 'chat_template.jinja': '{{ eos_token }}own' }
  const { chat, tokenizer } = await open(await adapterWith(alone))
  t.deepEqual([chat([]), tokenizer.vocabulary], ['<|im_end|>own', FIRST_FREE])
})

test.serial('an adapter that needs more tokens than there are is refused', async t => {
  const many = Array.from({ length: 41 }, (_, i) => `<extra${i}>`)
  const unused = await adapterWith(configured({ additional_special_tokens: many }))
  t.is((await open(unused)).tokenizer.vocabulary, 300)
  await t.throwsAsync(
    openAdapters([unused], await open(base), () => {}, signal, { audience: 'home' }),
    { message: /serve it alone/ },
  )
  await t.throwsAsync(open(await edit(unused, { 'chat_template.jinja': '<extra40>' })), {
    code: 'MODEL_MISMATCH',
    message: /"<extra40>", for which the base has no embedding/,
  })
})

const STORED = join(import.meta.dirname, '../../fixtures/stored/d400c9fe')

test.serial('a run of an earlier release keeps its base, although the folder is now read otherwise', async t => {
  const folder = folderWith({})
  cpSync(STORED, folder, { recursive: true })
  const [old, earlier] = [join(folder, 'base'), join(folder, 'lora')]
  const generation = JSON.parse(readFileSync(join(old, 'generation_config.json'), 'utf8'))
  await edit(old, { 'generation_config.json': { ...generation, ...SAMPLING } })
  const baseOf = async (path: string) => (await readRunSpecification(runPaths(path)))!.base!
  const pinned = await baseOf(earlier)

  t.is((await openAdapters([earlier], await open(old), () => {}, signal, { audience: 'home' })).size, 1)
  const [continued, fresh] = [folderWith({}), folderWith({})]
  const settings = [join(folder, 'lora.yaml'), '--base', old]
  await train(continued, ...settings, '--weights', earlier)
  await train(continued, ...settings, '--steps', '2')
  await train(fresh, ...settings)
  t.is((await baseOf(continued)).sha256, pinned.sha256)
  t.not((await baseOf(fresh)).sha256, pinned.sha256)

  // The cache is rebuilt from the folder.
  rmSync(process.env.XDG_CACHE_HOME!, { recursive: true })
  await t.notThrowsAsync(murmur('generate', `${continued}-2`, '--prompt', 'a', '--tokens', '1', '--threads', '1'))
})
