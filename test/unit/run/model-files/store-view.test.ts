import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { createModel, type ModelConfig } from '../../../../src/compute/models/registry.ts'
import { Dequantizer } from '../../../../src/compute/weights/dequantizer.ts'
import { type StoredTensor, storedBytes } from '../../../../src/compute/weights/stored-tensor.ts'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { architectureNamed } from '../../../../src/pretrained/architectures/architectures.ts'
import { viewFile } from '../../../../src/pretrained/gguf/gguf-view.ts'
import { storedBase } from '../../../../src/pretrained/gguf/locate-tensors.ts'
import { describeGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { planLosslessGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { exactTokenMetadata } from '../../../../src/pretrained/gguf/token-metadata.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import { viewPieces } from '../../../../src/pretrained/gguf/write-pieces.ts'
import { requireFiniteBytes } from '../../../../src/pretrained/huggingface/finite-values.ts'
import { describeModelFolder, transformersFolder } from '../../../../src/pretrained/huggingface/model-folder.ts'
import { elements } from '../../../../src/pretrained/huggingface/safetensors.ts'
import { encodeFloats, FLOAT_DTYPES } from '../../../../src/pretrained/huggingface/write-files.ts'
import { loadModel } from '../../../../src/pretrained/load-model.ts'
import { outlinedWeights, packFolder } from '../../../../src/pretrained/transformers/packed-folder.ts'
import { convertedFolder } from '../../../../src/run/model-files/converted-folder.ts'
import { families } from '../../../reference/families.ts'
import { folderWith } from '../../../support/data-files.ts'
import { ggufBytes, linkingCache, savedFolder, shardWeights } from '../../../support/viewed-models.ts'

const { signal } = new AbortController()
const sizes = {
  num_hidden_layers: 2,
  hidden_size: 64,
  intermediate_size: 96,
  num_attention_heads: 4,
  num_key_value_heads: 2,
  tie_word_embeddings: true,
}
const settingsOf = (config: Record<string, unknown>): ModelConfig =>
  architectureNamed(config)!.read({ path: 'model', values: { ...sizes, ...config } }) as ModelConfig
const llama = settingsOf({ model_type: 'llama' })
const models: Record<string, ModelConfig> = {
  'GPT-2': createModel.settings.parse({ kind: 'gpt', layers: 2, width: 64, heads: 4, context: 32 }),
  ...Object.fromEntries(Object.entries(families).map(([name, { config }]) => [name, settingsOf(config)])),
}

/** Reads a tensor as a backend does. */
function valuesOf(tensor: StoredTensor): Float32Array {
  const values = new Float32Array(elements(tensor.shape))
  const bytes = readFileSync(tensor.path).subarray(tensor.offset, tensor.offset + storedBytes(tensor, values.length))
  new Dequantizer(256).expand(tensor, bytes, values)
  return values
}

/**
 * Asserts that the cached model is the file that encoding all of the folder's values gives.
 * @returns the share of the tensors' bytes that was written to the cache
 */
async function assertSameFile(t: ExecutionContext, folder: string): Promise<number> {
  const [cache, plain] = [linkingCache(), join(folderWith({}), 'plain.gguf')]
  const model = await loadModel(await describeModelFolder(folder))
  const planned = planLosslessGguf(model)
  await writeGguf(plain, planned, signal)
  const expected = readFileSync(plain)
  const content = await convertedFolder(folder, cache, { signal })
  t.deepEqual(content, { sha256: sha256Of(expected), bytes: expected.length })
  const path = (await cache.find(content))!
  t.true(expected.equals(await ggufBytes(path)))
  const { tensors } = await storedBase(path)
  for (const { name, offset, length } of model.memory.layout.tensors)
    t.true(
      valuesOf(tensors[name]!).every((value, i) => i < length && value === model.memory.parameters[offset + i]),
      name,
    )
  const written = statSync(path.endsWith('.gguf') ? path : viewFile(path, 0)).size
  return (written - planned.header.length) / planned.bytes
}

for (const [name, model] of Object.entries(models)) {
  test(`${name}: a view has the bytes of the converted file, and backends find its tensors`, async t => {
    const written = await assertSameFile(t, await savedFolder(model, 'bfloat16'))
    t.true(written < (model.kind === 'gpt' ? 1 : 0.02), `${written}`)
  })
}

for (const dtype of ['float16', 'float32'] as const) {
  test(`${dtype} weights in several files are not copied`, async t => {
    const folder = await savedFolder(llama, dtype)
    await shardWeights(folder)
    t.true((await assertSameFile(t, folder)) < 0.02)
  })

  test(`${dtype} weights that fit a smaller format, or only begin so, keep the format that runs pin`, async t => {
    const coarse = (value: number): number => Math.round(value * 16) / 16
    t.is(await assertSameFile(t, await savedFolder(llama, dtype, coarse)), 1)
    for (const fine of [Math.f16round(0.1), 0.1])
      await assertSameFile(t, await savedFolder(llama, dtype, (value, i) => (i === 1000 ? fine : coarse(value))))
  })
}

test('a packed architecture has its tensors in the order of their names, where a backend finds them', async t => {
  const [folder, cache] = [await savedFolder(llama, 'bfloat16'), linkingCache()]
  await shardWeights(folder)
  const [described, model] = [await describeModelFolder(folder), await transformersFolder(folder)]
  const layers = [{ name: 'model.layers.0.self_attn.q_proj', block: 'model.layers.0', shape: [64, 64], inputsAxis: 1 }]
  const outline = { context: 64, vocabulary: described.vocabulary, layers } as Parameters<typeof outlinedWeights>[0]
  const tokens = exactTokenMetadata(described, described.vocabulary)
  const pieces = packFolder({ ...described, ...outlinedWeights(outline, model) }, tokens)
  const written = await viewPieces(join(folderWith({}), 'own'), pieces, signal)
  await cache.adopt(written, { signal })
  const view = (await cache.find(written))!
  const names = Object.keys(model.tensors).toSorted()
  const bytesOf = (tensor: StoredTensor): Buffer =>
    readFileSync(tensor.path).subarray(tensor.offset, tensor.offset + 2 * elements(tensor.shape))
  const expected = Buffer.concat([readFileSync(viewFile(view, 0)), ...names.map(name => bytesOf(model.tensors[name]!))])
  t.true(expected.equals(await ggufBytes(view)))
  t.is(written.sha256, sha256Of(expected))
  const { tensors } = (await describeGguf(view)).outlined!.model
  for (const name of names) t.true(bytesOf(tensors[name]!).equals(bytesOf(model.tensors[name]!)), name)
})

test('weights that are not finite are refused, although they are not decoded', async t => {
  const folder = await savedFolder(llama, 'bfloat16', (value, i) => (i === 1001 ? Number.NaN : value))
  await t.throwsAsync(convertedFolder(folder, linkingCache(), { signal }), { message: /embed_tokens.* not finite/ })
  const largest = { float32: 3.4e38, float16: 65_504, bfloat16: 3.38e38 }
  for (const dtype of ['float32', 'float16', 'bfloat16'] as const) {
    const tensor = { file: 'file', name: 'w', shape: [3], begin: 0, dtype: FLOAT_DTYPES[dtype] }
    const check = (values: Float32Array) => (): void => {
      for (const bytes of encodeFloats(values, dtype)) requireFiniteBytes(tensor, bytes)
    }
    const finite = Float32Array.of(largest[dtype], -largest[dtype], -0)
    t.notThrows(check(finite))
    for (const wrong of [Infinity, -Infinity, Number.NaN])
      for (const i of finite.keys()) t.throws(check(finite.with(i, wrong)), { code: 'CHECKPOINT_INVALID' })
  }
})

test('a head that differs from the embedding to which it is tied is refused', async t => {
  const folder = await savedFolder(settingsOf({ model_type: 'llama', tie_word_embeddings: false }), 'bfloat16')
  const config = join(folder, 'config.json')
  writeFileSync(config, JSON.stringify({ ...JSON.parse(readFileSync(config, 'utf8')), tie_word_embeddings: true }))
  await t.throwsAsync(convertedFolder(folder, linkingCache(), { signal }), { message: /lm_head.weight to equal/ })
})
