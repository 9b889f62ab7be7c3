import test from 'ava'
import { countParameters } from '../../../../src/peer/starting/setup/count-parameters.ts'
import { loraOnGpu } from '../../../../src/run/specification/default-algorithm.ts'
import { commentedSpecification, exampleSpecification } from '../../../../src/run/specification/documents.ts'
import { EDITIONS, withEdition } from '../../../../src/run/specification/editions.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'

const LARGE = 'model: {layers: 6, width: 384, heads: 6}\n'
const SPARSE = 'averaging: {algorithm: sparse}\n'

async function algorithmOf(yaml: string, ...earlier: string[]) {
  const run = parseSpecification(yaml)
  const runs = earlier.map(each => parseSpecification(each))
  const start = { trained: runs, parameters: await countParameters(run, { folder: '.' }) }
  return resolveDefaults(structuredClone(run), { start }).averaging.algorithm
}

test('new runs of over 10 M parameters average sparsely', async t => {
  t.is(await algorithmOf(LARGE), 'sparse')
  t.is(await algorithmOf(LARGE.replace('layers: 6', 'layers: 5')), 'pairwise')
  t.is(await algorithmOf('{model: {kind: mlp, hidden: [4000, 4000]}, data: {kind: images, images: a}}'), 'sparse')
})

test('a file from murmur init leaves the choice open, unless a flag has made it', async t => {
  const enlarged = (text: string) => text.replace('width: 128', 'width: 512')
  t.is(await algorithmOf(enlarged(commentedSpecification())), 'sparse')
  const chosen = exampleSpecification('gpt', [{ key: 'averaging.algorithm', value: 'pairwise', from: '--set' }])
  t.is(await algorithmOf(enlarged(commentedSpecification(chosen))), 'pairwise')
})

test('other choices, split models and stored runs keep pairwise', async t => {
  for (const more of [
    'averaging: {algorithm: pairwise}',
    'averaging: {codec: int8}',
    'stages: 2',
    'heartbeat: {scope: neighbours}',
  ])
    t.is(await algorithmOf(LARGE + more), 'pairwise', more)
  t.is(await algorithmOf(storedYaml(parseSpecification(LARGE))), 'pairwise')
  t.is(await algorithmOf(LARGE, LARGE), 'pairwise')
  t.is(await algorithmOf(LARGE, LARGE + SPARSE), 'sparse')
})

test('earlier releases are asked to upgrade, and split models are refused', t => {
  t.is(JSON.parse(canonicalSpecification(parseSpecification(SPARSE))).version, 3)
  t.throws(() => parseSpecification(`${SPARSE}stages: 2`), { message: /stages.*"sparse"/ })
})

test('only a flag about averaging counts as a choice', t => {
  for (const [key, algorithm] of Object.entries({ steps: 'sparse', 'averaging.every': 'pairwise' } as const)) {
    const run = parseSpecification('', { overrides: [{ key, value: '5', from: '--set' }] })
    t.is(resolveDefaults(run, { start: { parameters: 1e8 } }).averaging.algorithm, algorithm)
  }
})

test('a new private run of a fixed length averages gradients, and an earlier one keeps its algorithm', t => {
  const chosen = (yaml: string, size = 1, ...earlier: string[]) =>
    resolveDefaults(parseSpecification(yaml), {
      start: { trained: earlier.map(each => parseSpecification(each)), parameters: size, isPrivate: true },
    })
  t.like(chosen('sites: {epochs: 2}'), { averaging: { algorithm: 'all-reduce' }, sites: { epochs: undefined } })
  t.is(chosen('', 1, 'averaging: {algorithm: all-reduce}').averaging.algorithm, 'all-reduce')
  t.is(chosen('', 1, '').averaging.algorithm, 'pairwise')
  t.is(chosen('', 1e8).averaging.algorithm, 'sparse')
  for (const yaml of ['time: 60', 'sites: {pace: free}', 'sites: {weights: examples}', 'averaging: {every: 5}'])
    t.is(chosen(yaml).averaging.algorithm, 'pairwise', yaml)
})

const LORA = 'base: model.gguf\n'

async function onDevice(
  yaml: string,
  isGpu: boolean,
  { stored = [] as string[], edition = 2, isPrivate = false } = {},
) {
  const run = withEdition(parseSpecification(yaml, { isPrivate }), edition)
  const runs = stored.map(each => parseSpecification(each))
  const isLoraOnGpu = await loraOnGpu(run, runs, async () => isGpu)
  return resolveDefaults(run, { start: { parameters: 6e6, isLoraOnGpu, isPrivate } }).averaging.algorithm
}

test('LoRA on a GPU averages sparsely at any size, where it can and privacy does not choose', async t => {
  t.is(await onDevice(LORA, true), 'sparse')
  t.is(await onDevice(LORA, false), 'pairwise')
  t.is(await onDevice('', true), 'pairwise')
  t.is(await onDevice(`${LORA}stages: 2`, true), 'pairwise')
  t.is(await onDevice(LORA, true, { isPrivate: true }), 'all-reduce')
})

test('a directory retains its algorithm on another device, and one of 0.8.0 its rule', async t => {
  t.is(await onDevice(LORA, false, { stored: [LORA + SPARSE] }), 'sparse')
  t.is(await onDevice(LORA, true, { stored: [LORA] }), 'pairwise')
  t.is(await onDevice(LORA, true, { edition: EDITIONS.first }), 'pairwise')
})
