import test from 'ava'
import { countParameters } from '../../../../src/run/opening/complete-specification.ts'
import { loraOnGpu } from '../../../../src/run/specification/default-algorithm.ts'
import { commentedSpecification, exampleSpecification } from '../../../../src/run/specification/documents.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'

const LARGE = 'model: {layers: 6, width: 384, heads: 6}\n'
const SPARSE = 'averaging: {algorithm: sparse}\n'

async function algorithmOf(yaml: string, earlier?: string, wasNamed = false) {
  const run = parseSpecification(yaml)
  const predecessor = earlier === undefined ? undefined : parseSpecification(earlier)
  const start = { predecessor, wasNamed, parameters: await countParameters(run, { folder: '.' }) }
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

test('other choices and stored runs keep pairwise', async t => {
  for (const more of ['averaging: {algorithm: pairwise}', 'averaging: {codec: int8}', 'heartbeat: {scope: neighbours}'])
    t.is(await algorithmOf(LARGE + more), 'pairwise', more)
  t.is(await algorithmOf(storedYaml(parseSpecification(LARGE))), 'pairwise')
  t.is(await algorithmOf(LARGE, LARGE), 'pairwise')
  t.is(await algorithmOf(LARGE, LARGE + SPARSE), 'sparse')
  t.is(await algorithmOf(LARGE, LARGE, true), 'sparse', 'who removes the name wants the default')
})

test('a large model averages sparsely also in stages', async t => {
  t.is(await algorithmOf(`${LARGE}stages: 2`), 'sparse')
})

test('the default is the best algorithm that accepts the written keys, and has them', t => {
  const chosen = (key: string, value: string, start = {}) =>
    [
      parseSpecification(`averaging: {${key}: ${value}}`),
      parseSpecification('', { overrides: [{ key: `averaging.${key}`, value, from: '--set' }] }),
    ].map(run => resolveDefaults(run, { start: { parameters: 1e8, ...start } }).averaging)
  for (const [key, value, expected, start] of [
    ['every', '5', { algorithm: 'sparse', every: 5 }],
    ['every', '5', { algorithm: 'pairwise', every: 5 }, { parameters: 1 }],
    ['timeout', '300', { algorithm: 'pairwise', timeout: 300 }],
    ['timeout', '300', { algorithm: 'all-reduce', timeout: 300 }, { isPrivate: true }],
    ['outerLearningRate', '2', { algorithm: 'sparse', outerLearningRate: 2 }, { parameters: 1 }],
    ['secure', 'true', { algorithm: 'all-reduce', secure: true, compressor: 'powersgd' }],
  ] as const)
    for (const averaging of chosen(key, value, start)) t.like(averaging, expected, key)
  t.throws(() => parseSpecification('averaging: {evry: 5}'), { message: /evry.*every/ })
})

test('a new private run of a fixed length averages gradients, and an earlier one keeps its algorithm', t => {
  const chosen = (yaml: string, size = 1, earlier?: string) =>
    resolveDefaults(parseSpecification(yaml), {
      start: {
        predecessor: earlier === undefined ? undefined : parseSpecification(earlier),
        parameters: size,
        isPrivate: true,
      },
    })
  t.like(chosen('sites: {epochs: 2}'), { averaging: { algorithm: 'all-reduce' }, sites: { epochs: undefined } })
  t.is(chosen('', 1, 'averaging: {algorithm: all-reduce}').averaging.algorithm, 'all-reduce')
  t.is(chosen('', 1, '').averaging.algorithm, 'pairwise')
  t.is(chosen('', 1e8).averaging.algorithm, 'sparse')
  for (const yaml of ['time: 60', 'sites: {pace: free}', 'sites: {weights: examples}', 'stages: 2'])
    t.is(chosen(yaml).averaging.algorithm, 'pairwise', yaml)
})

test('sites with their own data and a deadline average sparsely at any size', t => {
  const chosen = (yaml: string, facts = {}) =>
    resolveDefaults(parseSpecification(yaml), { start: { parameters: 1, ...facts } }).averaging.algorithm
  const timed = 'sites: {}\ntime: 60\n'
  for (const yaml of [timed, 'sites: {}\ntokens: 1000000']) t.is(chosen(yaml), 'sparse', yaml)
  for (const yaml of ['sites: {}', 'time: 60', `${timed}model: {experts: 2}`, `${timed}averaging: {codec: int8}`])
    t.is(chosen(yaml), 'pairwise', yaml)
  for (const facts of [{ isPrivate: true }, { isPublic: true }, { predecessor: parseSpecification(timed) }])
    t.is(chosen(timed, facts), 'pairwise')
  t.is(chosen(timed, { predecessor: parseSpecification('sites: {}') }), 'sparse', 'the first round with a deadline')
})

const LORA = 'base: model.gguf\n'

async function onDevice(yaml: string, isGpu: boolean, { earlier = '', isPrivate = false } = {}) {
  const run = parseSpecification(yaml, { isPrivate })
  const predecessor = earlier ? parseSpecification(earlier) : undefined
  const isLoraOnGpu = await loraOnGpu(run, async () => isGpu)
  return resolveDefaults(run, { start: { parameters: 6e6, isLoraOnGpu, isPrivate, predecessor } }).averaging.algorithm
}

test('LoRA on a GPU averages sparsely at any size, where it can and privacy does not choose', async t => {
  t.is(await onDevice(LORA, true), 'sparse')
  t.is(await onDevice(LORA, false), 'pairwise')
  t.is(await onDevice('', true), 'pairwise')
  t.is(await onDevice(`${LORA}stages: 2`, true), 'sparse')
  t.is(await onDevice(`${LORA}stages: 2`, false), 'pairwise')
  t.is(await onDevice(LORA, true, { isPrivate: true }), 'all-reduce')
})

test('a directory retains its algorithm on another device', async t => {
  t.is(await onDevice(LORA, false, { earlier: LORA + SPARSE }), 'sparse')
  t.is(await onDevice(LORA, true, { earlier: LORA }), 'pairwise')
})

test('only an adapter at an ordinary rate, in a sparse run that waits for its links, gets less momentum', t => {
  const momentum = (yaml: string, isLoraOnGpu = true) =>
    resolveDefaults(parseSpecification(`sites: {}\n${yaml}`), { start: { parameters: 6e6, isLoraOnGpu } }).optimizer
  t.like(momentum(LORA), { beta1: 0.5 })
  t.like(momentum(`${LORA}optimizer: {kind: adamw, learningRate: 0.003}`), { beta1: 0.5 })
  t.like(momentum(`${LORA}stages: 2`), { beta1: 0.5 })
  t.like(momentum(LORA, false), { beta1: 0.9 })
  t.like(momentum(SPARSE), { beta1: 0.9 })
  for (const unpaced of [LORA, `${LORA}sites: {pace: free}`])
    t.like(resolveDefaults(parseSpecification(SPARSE + unpaced), { start: {} }).optimizer, { beta1: 0.9 }, unpaced)
  for (const more of [
    'optimizer: {beta1: 0.9}',
    'optimizer: {learningRate: 0.004}',
    'time: 600',
    'tokens: 100000',
    'averaging: {every: 10}',
    'adapter: {expert: true}',
  ])
    t.like(momentum(LORA + more), { beta1: 0.9 }, more)
})
