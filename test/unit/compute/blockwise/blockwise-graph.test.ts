import { readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import test from 'ava'
import { adaptedOnDisk, examples, largestError, stepOf, textBatch } from '../../../support/blockwise.ts'

// tfjs has one active backend for the process: these tests must not overlap.
const serial = test.serial

const bases = {
  'GPT-2': { kind: 'gpt', context: 64 },
  'biases, an own head and a block without RoPE': { inner: 24, qkvBias: true, tied: false, nopeLayers: [1] },
  'windows and Gemma norms': {
    inner: 24,
    window: 5,
    globalLayers: [1],
    windowRotaryBase: 10,
    norms: 'both',
    qkNorm: 'head',
    geglu: true,
    scaledEmbedding: true,
  },
  'fused tensors and norms after the layers': { inner: 24, fused: true, norms: 'after', qkNorm: 'all' },
  'pruned blocks': { inner: 24, pruned: { heads: [4, 2, 4], inner: [24, 24, 8] } },
}

for (const [name, settings] of Object.entries(bases)) {
  serial(`${name}: block by block from disk equals one graph, on text and on examples`, async t => {
    const { model } = await adaptedOnDisk(settings)
    for (const batch of [textBatch(2 * model.context), examples]) {
      const found = await stepOf(model, batch, { plan: { weights: model.frozen, recomputes: true } })
      t.true(largestError(found, await stepOf(model, batch)) < 1e-5)
    }
  })
}

for (const name of ['GPT-2', 'windows and Gemma norms'] as const) {
  serial(`${name}: a soft prompt block by block equals one graph, also with DP-SGD`, async t => {
    const { model } = await adaptedOnDisk({ ...bases[name], layers: 2, context: 64 }, { virtualTokens: 3, context: 32 })
    for (const [batch, recomputes, clip] of [
      [textBatch(64), true],
      [examples, false],
      [textBatch(96), false, 0.01],
    ] as const) {
      const found = await stepOf(model, batch, { clip, plan: { weights: model.frozen, recomputes } })
      t.true(largestError(found, await stepOf(model, batch, { clip, microBatches: clip ? 3 : 1 })) < 1e-4)
    }
  })
}

serial('every strategy gives the same bits, and a base in memory needs no file', async t => {
  const { model, path } = await adaptedOnDisk({ inner: 24 })
  const weights = model.frozen
  const names = weights.layout.tensors.map(({ name }) => name)
  const step = (recomputes: boolean) => stepOf(model, textBatch(64), { plan: { weights, recomputes } })
  const expected = await step(true)
  t.true(expected.accuracy > 0)
  await weights.hold(names.slice(3, 14), 'stored')
  t.deepEqual(await step(true), expected)
  await weights.hold(names, 'float32')
  t.deepEqual(await step(false), expected)
  await weights.hold(names, 'stored')
  rmSync(path)
  t.deepEqual(await step(false), expected)
})

serial('long rows, in several passes and with fused loops, equal one graph', async t => {
  const { model } = await adaptedOnDisk({ layers: 2, width: 32, heads: 8, inner: 512, context: 1024 })
  const found = await stepOf(model, textBatch(2048), { plan: { weights: model.frozen, recomputes: false } })
  t.true(largestError(found, await stepOf(model, textBatch(2048))) < 1e-4)
})

serial('three KV heads on two threads equal one graph on one', async t => {
  const { model } = await adaptedOnDisk({ layers: 1, width: 24, heads: 6, keyValueHeads: 3, inner: 24, context: 512 })
  const found = await stepOf(model, textBatch(512), { threads: 2, plan: { weights: model.frozen, recomputes: false } })
  t.true(largestError(found, await stepOf(model, textBatch(512))) < 1e-4)
})

serial('DP-SGD clips each window as one graph does', async t => {
  const { model } = await adaptedOnDisk({ layers: 1, inner: 24 })
  const found = await stepOf(model, textBatch(96), { clip: 0.01, plan: { weights: model.frozen, recomputes: true } })
  t.true(largestError(found, await stepOf(model, textBatch(96), { clip: 0.01, microBatches: 3 })) < 1e-4)
})

serial('a file that is damaged, cut short or removed is named', async t => {
  const { model, path } = await adaptedOnDisk({ inner: 24 })
  const step = () => stepOf(model, textBatch(32), { plan: { weights: model.frozen, recomputes: true } })
  const bytes = readFileSync(path)
  writeFileSync(path, bytes.fill(0xff, bytes.length - 400))
  await t.throwsAsync(step, { code: 'CHECKPOINT_INVALID', message: /weights cannot be used.*not finite/ })
  truncateSync(path, bytes.length - 400)
  await t.throwsAsync(step, { code: 'STORAGE_FAILED', message: /weights: it has been truncated/ })
  rmSync(path)
  await t.throwsAsync(step, { code: 'STORAGE_FAILED', message: /weights: ENOENT/ })
})
