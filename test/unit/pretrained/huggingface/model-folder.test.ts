import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { createModel, type ModelConfig } from '../../../../src/compute/models/registry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { openForeignModel } from '../../../../src/pretrained/foreign-model.ts'
import { describeModelFolder, isModelFolder } from '../../../../src/pretrained/huggingface/model-folder.ts'
import { writeHuggingFace } from '../../../../src/pretrained/huggingface/write-folder.ts'
import { loadModel } from '../../../../src/pretrained/load-model.ts'
import { tinyTokenizerJson } from '../../../support/tiny-tokenizer.ts'

const json = tinyTokenizerJson() as { model: { vocab: object } }
const vocabulary = Object.keys(json.model.vocab).length
const END = vocabulary - 1
const openModelFolder = async (path: string) => await loadModel(await describeModelFolder(path))
const sizes = { layers: 1, width: 8, heads: 2, context: 16 }

const createOwn = (settings: ModelConfig) =>
  createModel(settings)({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })

async function written(t: ExecutionContext, model: Parameters<typeof createModel>[0], tokenizer: object = json) {
  const path = await mkdtemp(join(tmpdir(), 'murmur-folder-'))
  t.teardown(() => rm(path, { recursive: true }))
  const settings = createModel.settings.parse(model)
  const layout = layoutParameters((await createOwn(settings)).parameters)
  const stream = random('folder')
  const parameters = Float32Array.from({ length: layout.length }, () => stream.normal())
  const content = {
    model: settings,
    state: { ...layout, parameters },
    tokenizer: Buffer.from(JSON.stringify(tokenizer)),
  }
  await writeHuggingFace(path, { ...content, roles: { ends: [END] } })
  const edit = (name: string, value: unknown) => writeFile(join(path, name), JSON.stringify(value))
  return { path, parameters, settings, edit }
}

for (const model of [
  { kind: 'gpt', ...sizes } as const,
  { kind: 'llama', ...sizes, keyValueHeads: 1, inner: 12, tied: false } as const,
]) {
  test(`opens the folder that a ${model.kind} is exported to`, async t => {
    const { path, parameters, settings } = await written(t, model)
    t.true(await isModelFolder(path))
    const { memory } = await loadModel(await describeModelFolder(path), ({ part }) => part === 'blocks-0')
    const { tensors } = layoutParameters((await createOwn(settings)).parameters)
    const block = tensors.filter(({ part }) => part === 'blocks-0')
    t.deepEqual(
      [...memory.parameters],
      block.flatMap(({ offset, length }) => [...parameters.subarray(offset, offset + length)]),
    )
    const opened = await openModelFolder(path)
    t.deepEqual(opened.settings, settings)
    t.deepEqual(Float32Array.from(opened.memory.parameters), parameters)
    t.deepEqual([opened.begins, opened.ends], [[], [END]])
    t.is(opened.chat([{ role: 'user', content: 'the bird' }]), 'the bird')
    t.is((await openForeignModel(join(path, 'model.safetensors')))?.name, opened.name)
  })
}

test('takes the chat template and the special tokens from the files beside the weights', async t => {
  const post_processor = {
    type: 'TemplateProcessing',
    single: [{ SpecialToken: { id: '<|end|>', type_id: 0 } }, { Sequence: { id: 'A', type_id: 0 } }],
    special_tokens: { '<|end|>': { id: '<|end|>', ids: [END], tokens: ['<|end|>'] } },
  }
  const { path, edit } = await written(t, { kind: 'gpt', ...sizes }, { ...json, post_processor })
  const chatIn = async () => (await openModelFolder(path)).chat([{ role: 'user', content: 'Hi' }])
  const template = (text: string) => `${text}{{ bos_token }}{{ messages[0]['content'] }}`
  await edit('tokenizer_config.json', {
    bos_token: { content: '<|end|>' },
    eos_token: '<|end|>',
    chat_template: [
      { name: 'tools', template: template('tools') },
      { name: 'default', template: template('plain') },
    ],
  })
  t.is(await chatIn(), 'plain<|end|>Hi')
  await writeFile(join(path, 'chat_template.jinja'), template('file'))
  t.is(await chatIn(), 'file<|end|>Hi')
  await edit('generation_config.json', { eos_token_id: [3, 4] })
  const { begins, ends } = await openModelFolder(path)
  t.deepEqual([begins, ends], [[END], [3, 4, END]])
})

test('refuses other architectures, and folders that lack something, in one line', async t => {
  const { path, edit } = await written(t, { kind: 'gpt', ...sizes })
  const refused = async (code: string, message: RegExp) => {
    const error = await t.throwsAsync(openModelFolder(path), { code, message })
    t.notRegex(error!.message, /\n/)
  }
  await edit('generation_config.json', { eos_token_id: 'end' })
  await refused('CHECKPOINT_INVALID', /generation_config\.json: eos_token_id, found "end"/)
  await edit('generation_config.json', {})
  await rm(join(path, 'tokenizer.json'))
  await refused('TOKENIZER_INVALID', /tokenizer\.json cannot be used: no such file/)
  await edit('config.json', { architectures: ['MixtralForCausalLM'] })
  await refused('CHECKPOINT_INVALID', /GPT2LMHeadModel.*LlamaForCausalLM.*found.*MixtralForCausalLM/)
  await rm(join(path, 'model.safetensors'))
  await edit('config.json', { architectures: ['GPT2LMHeadModel'] })
  await refused('STORAGE_FAILED', /Could not read the weights .*model\.safetensors: no such file/)
  await writeFile(join(path, 'config.json'), '{')
  await refused('CHECKPOINT_INVALID', /expected an object in JSON in config\.json/)
})
