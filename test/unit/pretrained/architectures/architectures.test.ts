import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { BlockSession } from '../../../../src/compute/decoder/block-session.ts'
import { Decoder } from '../../../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../../../src/compute/decoder/network-of.ts'
import { onnxEngine } from '../../../../src/compute/engine/onnx-engine.ts'
import { branchesOf } from '../../../../src/compute/pruning/branches.ts'
import type { Config } from '../../../../src/pretrained/architectures/architecture.ts'
import { architectureNamed, requireArchitecture } from '../../../../src/pretrained/architectures/architectures.ts'
import type { LlamaConfig } from '../../../../src/pretrained/architectures/llama-family/settings.ts'
import { storeArchitecture, storedModel } from '../../../../src/pretrained/gguf/architectures.ts'
import { folderToGguf } from '../../../../src/pretrained/gguf/folder-to-gguf.ts'
import { valuesOf } from '../../../../src/pretrained/gguf/header-bytes.ts'
import type { GgufValue } from '../../../../src/pretrained/gguf/header-cursor.ts'
import { ggufMetadata } from '../../../../src/pretrained/gguf/open-gguf.ts'
import type { Vectors } from '../../../../src/pretrained/gguf/stored-model.ts'
import { requireSupportedConfig } from '../../../../src/pretrained/huggingface/supported-config.ts'
import { writeHuggingFace } from '../../../../src/pretrained/huggingface/write-folder.ts'
import { openFirstWeights } from '../../../../src/run/opening/first-weights.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { families } from '../../../reference/families.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'
import { relativeError } from '../../../support/relative-error.ts'
import { STOP, sentencePieceJson } from '../../../support/tiny-model-folder.ts'
import { processFolder } from '../../../support/tiny-text.ts'

const sizes = {
  num_hidden_layers: 2,
  hidden_size: 64,
  intermediate_size: 96,
  num_attention_heads: 4,
  num_key_value_heads: 2,
  tie_word_embeddings: true,
}
const settingsOf = (config: Config): LlamaConfig =>
  architectureNamed(config)!.read({ path: 'model', values: { ...sizes, ...config } }) as LlamaConfig
const family = (name: string): LlamaConfig => settingsOf(families[name]!.config)
const plain = settingsOf({ model_type: 'llama' })
const root = processFolder()

async function saved(model: LlamaConfig): Promise<{ folder: string; gguf: string }> {
  const folder = mkdtempSync(join(root, 'model-'))
  const { memory } = await randomLanguageModel(model, STOP + 1)
  const state = { tensors: memory.layout.tensors, parameters: memory.parameters.map((_, i) => (i % 17) / 16) }
  await writeHuggingFace(folder, { model, state, tokenizer: Buffer.from(JSON.stringify(sentencePieceJson())) })
  await folderToGguf(folder, `${folder}.gguf`, new AbortController().signal)
  return { folder, gguf: `${folder}.gguf` }
}

for (const name of Object.keys(families)) {
  test.serial(`${name}: a decoder with an offloaded block has the training model's logits`, async t => {
    const { model, memory } = await randomLanguageModel(family(name), 50)
    const tokens = Int32Array.from({ length: 20 }, (_, i) => (37 * i) % 50)
    const inputs = [{ name: 'inputs', shape: [1, 20], dtype: 'int32' }] as const
    const graph = await onnxEngine().compileInference((p, batch) => model.logits(p, batch.inputs!), inputs, memory)
    const [expected] = await graph.run({ inputs: tokens })
    const whole = networkOf(family(name), 50)!
    for (const [weights, tolerance] of [
      ['float32', 1e-5],
      ['int8', 0.1],
    ] as const) {
      const init = { memory, weights, threads: 1, sequences: 1, context: 32 }
      const before = await BlockSession.open({
        ...init,
        network: { ...whole, blocks: whole.blocks.slice(0, 1) },
        result: 'states',
      })
      const decoder = await Decoder.open({ ...init, network: { ...whole, blocks: whole.blocks.slice(1) }, before })
      await decoder.run({ first: 0, lengths: [0], tokens: tokens.slice(0, 18) })
      const found = await decoder.run({ first: 0, lengths: [18], tokens: tokens.slice(18) })
      t.true(relativeError(found, Float32Array.from(expected!.slice(-50))) < tolerance, weights)
      await Promise.all([before.close(), decoder.close()])
    }
  })
}

test('a setting of config.json that is not computed is refused by name', t => {
  const cases: [string, Config, RegExp][] = [
    ['llama', { rope_scaling: { type: 'dynamic', factor: 2 } }, /rope_type, found "dynamic"/],
    ['llama', { partial_rotary_factor: 0.5 }, /partial_rotary_factor, found 0.5/],
    ['llama', { num_hidden_layers: 1e9 }, /num_hidden_layers/],
    ['qwen2', { rope_scaling: { type: 'yarn', factor: 2, mscale: 3 } }, /rope_scaling.mscale, found 3/],
    ['qwen3', { attention_bias: true }, /attention_bias true/],
    ['qwen3', { layer_types: ['chunked_attention'] }, /layer_types/],
    ['mistral', { hidden_act: 'relu' }, /hidden_act relu/],
    ['smollm3', { use_sliding_window: true }, /use_sliding_window true/],
    ['gemma3_text', { final_logit_softcapping: 30 }, /final_logit_softcapping 30/],
    ['gemma3_text', { rope_parameters: { sliding_attention: { rope_type: 'linear' } } }, /sliding_attention.rope_type/],
    ['gemma3_text', { text_config: { model_type: 'gemma3_text' } }, /multimodal/],
  ]
  for (const [model_type, keys, message] of cases) {
    const config = { architectures: [architectureNamed({ model_type })!.className], ...keys }
    t.throws(() => requireSupportedConfig('model', config), { code: 'CHECKPOINT_INVALID', message })
  }
})

function fromGguf(keys: Record<string, GgufValue>, vectors: Vectors = {}): Config {
  const metadata = new Map([...valuesOf(storeArchitecture(plain).values), ...Object.entries(keys)])
  return storedModel(metadata, () => false, 'model', vectors).settings
}

test('a GGUF RoPE factor without a type is linear, as in llama.cpp', t => {
  for (const key of ['llama.rope.scale_linear', 'llama.rope.scaling.factor']) {
    t.deepEqual(fromGguf({ [key]: 4 }), { ...plain, rotaryScaling: { type: 'linear', factor: 4 } })
    t.deepEqual(fromGguf({ [key]: 4, 'llama.rope.scaling.type': 'none' }), plain)
  }
})

test('GGUF RoPE factors that follow no known formula are kept', t => {
  const short = [3, 1, 4, 1, 5, 9, 2, 6]
  t.like(fromGguf({}, { 'rope_freqs.weight': short }), {
    context: plain.context,
    rotaryScaling: { short, amplitude: 1 },
  })
})

test('a GGUF key that is not computed is refused by name', t => {
  const keys = [
    'rope.dimension_count',
    'rope.scaling.attn_factor',
    'attention.value_length',
    'attention.scale',
    'final_logit_softcapping',
    'expert_count',
  ]
  for (const key of keys)
    t.throws(() => fromGguf({ [`llama.${key}`]: 8 }), { message: new RegExp(`llama.${key}, found 8`) })
  t.throws(() => fromGguf({ 'llama.rope.scale_linear': 2 }, { 'rope_freqs.weight': [1] }), {
    message: /one complete RoPE scaling/,
  })
  t.throws(() => fromGguf({ 'murmur.settings': '{"kind":"module"}' }), { message: /"kind" is unknown/ })
})

test('slices, pruning and exports name the setting that rules them out', async t => {
  for (const [key, value] of Object.entries({ qkNorm: 'head', norms: 'both', fused: true })) {
    const settings = { ...plain, [key]: value }
    const message = new RegExp(key)
    const { model } = await randomLanguageModel(settings, 50)
    t.throws(() => parseSpecification(JSON.stringify({ model: settings, slices: 2 })), { message })
    t.throws(() => branchesOf(settings, model), { code: 'USAGE', message })
    t.throws(() => requireArchitecture({ ...settings, qkvBias: true }), { code: 'USAGE', message })
  }
})

test('first weights must agree in the settings that no tensor shows', async t => {
  const model = family('Gemma 3')
  const { folder, gguf } = await saved(model)
  for (const path of [folder, gguf]) {
    await openFirstWeights(path, { model: { ...model, context: 32 } })
    await t.throwsAsync(openFirstWeights(path, { model: { ...model, geglu: false } }), {
      message: /made with geglu true/,
    })
    await t.throwsAsync(openFirstWeights(path, { model: { ...model, nopeLayers: [0] } }), {
      message: /made with nopeLayers none/,
    })
  }
  rmSync(join(folder, 'config.json'))
  await t.throwsAsync(openFirstWeights(folder, { model }), { message: /expected a config.json/ })
})

test('a base converts to the bytes that stored runs pin', async t => {
  const hash = createHash('sha256')
  for (const name of ['Llama 3.2', 'Qwen2.5', 'Qwen3', 'Mistral 7B', 'Gemma 3', 'Phi-4-mini', 'SmolLM3', 'OLMo 2']) {
    hash.update(readFileSync((await saved(family(name))).gguf))
  }
  t.is(hash.digest('hex'), '88d02158a65fc650e7fecc3cfd5c493c7d4d7b21f458c3936ce8354d7f40d871')
  const { gguf } = await saved(settingsOf({ model_type: 'llama', max_position_embeddings: 131_072 }))
  t.is((await ggufMetadata(gguf)).get('llama.context_length'), 65_536)
})
