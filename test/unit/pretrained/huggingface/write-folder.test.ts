import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { llama } from '../../../../src/compute/models/llama.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { openWeights } from '../../../../src/pretrained/huggingface/weights.ts'
import { writeHuggingFace } from '../../../../src/pretrained/huggingface/write-folder.ts'

const sizes = { layers: 2, width: 8, heads: 2, context: 4 }
const model = { kind: 'gpt', ...sizes } as const
const layout = layoutParameters(gpt({ ...sizes, vocabulary: 11 }).parameters, 1)
const stream = random('hugging face')
const parameters = Float32Array.from({ length: layout.length }, () => stream.normal())
const content = { model, state: { tensors: layout.tensors, parameters }, tokenizer: Buffer.from('{}') }

function folder(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'murmur-huggingface-'))
  t.teardown(() => rmSync(path, { recursive: true }))
  return path
}

test('writes a folder that transformers loads, and reads it back', async t => {
  const path = join(folder(t), 'new', 'model')
  const files = await writeHuggingFace(path, { ...content, roles: { ends: [10] } })
  t.deepEqual(files.map(file => file.slice(path.length + 1)).toSorted(), readdirSync(path).toSorted())
  t.like(JSON.parse(readFileSync(join(path, 'config.json'), 'utf8')), {
    model_type: 'gpt2',
    architectures: ['GPT2LMHeadModel'],
    activation_function: 'gelu_new',
    layer_norm_epsilon: 1e-5,
    vocab_size: 11,
    n_positions: 4,
    n_embd: 8,
    n_layer: 2,
    n_head: 2,
    eos_token_id: 10,
  })
  const file = readFileSync(join(path, 'model.safetensors'))
  const header = JSON.parse(file.subarray(8, 8 + Number(file.readBigUInt64LE())).toString())
  t.deepEqual(header.__metadata__, { format: 'pt' })
  t.deepEqual(header['h.1.attn.c_attn.weight'].shape, [8, 24])
  t.is(Object.keys(header).length, layout.tensors.length + 1)
  const back = new Float32Array(layout.length)
  await (await openWeights(path)).read(layout, back)
  t.deepEqual(back, parameters)
})

test('a llama comes back with all its settings, whichever version of transformers wrote its config.json', async t => {
  const sizes = { layers: 2, width: 16, heads: 4, keyValueHeads: 2, inner: 20, context: 8 }
  for (const tied of [true, false]) {
    const model = { kind: 'llama', ...sizes, rotaryBase: 500, epsilon: 1e-4, tied } as const
    const layout = layoutParameters(llama({ ...model, vocabulary: 11 }).parameters)
    const parameters = Float32Array.from({ length: layout.length }, () => stream.normal())
    const path = folder(t)
    await writeHuggingFace(path, { ...content, model, state: { tensors: layout.tensors, parameters } })
    const config = JSON.parse(readFileSync(join(path, 'config.json'), 'utf8'))
    t.like(config, { model_type: 'llama', vocab_size: 11, tie_word_embeddings: tied, num_key_value_heads: 2 })
    const { rope_theta, rope_scaling: _, ...later } = config
    for (const written of [config, { ...later, rope_parameters: { rope_type: 'default', rope_theta } }]) {
      writeFileSync(join(path, 'config.json'), JSON.stringify(written))
      const weights = await openWeights(path)
      t.like(weights.model, { settings: model, vocabulary: 11 })
      weights.requireSameFunction(model)
      weights.requireSameFunction({ ...model, epsilon: Math.fround(model.epsilon) })
      const back = new Float32Array(layout.length)
      await weights.read(layout, back)
      t.deepEqual(back, parameters)
    }
    const others = { heads: 8, rotaryBase: 10_000, epsilon: 1e-5 }
    const weights = await openWeights(path)
    for (const [key, value] of Object.entries(others)) {
      t.throws(() => weights.requireSameFunction({ ...model, [key]: value }), {
        code: 'CHECKPOINT_INVALID',
        message: new RegExp(
          `made with ${key} .*, expected ${value}; it fits model: {kind: llama, layers: 2, .*tied: ${tied}}`,
        ),
      })
    }
    rmSync(join(path, 'config.json'))
    t.like((await openWeights(path)).model, { settings: { heads: 2, keyValueHeads: 1, tied }, hidden: {} })
    for (const strange of [{ rope_scaling: { rope_type: 'dynamic', factor: 8 } }, { model_type: 'granite' }]) {
      writeFileSync(join(path, 'config.json'), JSON.stringify({ ...config, ...strange }))
      await t.throwsAsync(openWeights(path), {
        code: 'CHECKPOINT_INVALID',
        message: /(rope_scaling.rope_type, found "dynamic"|made with model_type granite, expected llama)$/,
      })
    }
  }
})

test('refuses other models and folders that cannot be written', async t => {
  const path = join(folder(t), 'file')
  writeFileSync(path, '')
  const images = { ...content, model: { kind: 'mlp' as const, hidden: [2] } }
  await t.throwsAsync(writeHuggingFace(path, images), {
    code: 'USAGE',
    message: /checkpoint of a gpt or llama.* of kind mlp/,
  })
  const pruned = { ...content.model, pruned: { heads: [1, 2], inner: [8, 8] } }
  await t.throwsAsync(writeHuggingFace(path, { ...content, model: pruned }), { code: 'USAGE', message: /pruned/ })
  await t.throwsAsync(writeHuggingFace(path, content), { code: 'STORAGE_FAILED' })
})
