import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { sha256Of } from '../../../../src/core/bytes/sha256.ts'
import { alignStored, storedValues } from '../../../../src/core/model/aligned-layout.ts'
import { rootMeanSquare } from '../../../../src/core/vectors/vector.ts'
import { requirePlausible } from '../../../../src/exchange/aggregation/plausible.ts'
import { externalSpecification } from '../../../../src/peer/external/external-specification.ts'
import { asFounded } from '../../../../src/peer/external/founded-model.ts'
import {
  matchBaseTokens,
  matchFixed,
  matchMeanings,
  matchTensors,
  matchTokens,
  templatesDiffer,
} from '../../../../src/peer/external/match-tensors.ts'
import { SpanMap } from '../../../../src/peer/external/span-map.ts'
import {
  encodeTensorList,
  layoutOfList,
  listPath,
  pinnedTensorList,
  type TensorList,
} from '../../../../src/peer/external/tensor-list.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'

const list: TensorList = {
  tensors: [
    { name: 'weight', shape: [600], role: 'trained' },
    { name: 'bias', shape: [3], role: 'trained' },
    { name: 'variance', shape: [2000], role: 'statistic' },
  ],
  constants: {},
}
const layout = layoutOfList(list, externalSpecification(list, { shards: 2 }))
const values = Float32Array.from({ length: 2603 }, (_, i) => (i < 603 ? 1 / (i + 1) : 1e9 * i))

test('tensors and shards begin at blocks, and no shard holds only statistics', t => {
  t.deepEqual(
    layout.tensors.map(({ offset }) => offset),
    [0, 768, 1024],
  )
  t.deepEqual(layout.shards, [
    { name: 'shard-0', offset: 0, length: 512 },
    { name: 'shard-1', offset: 512, length: 2512, statistics: [[512, 2512]] },
  ])
})

test('statistics add nothing to the norm, and reach trainer and files unchanged', async t => {
  const map = new SpanMap(matchTensors(layout, list))
  const vector = new Float32Array(layout.length).fill(Number.NaN)
  const back = new Float32Array(values.length)
  for (const [start, end] of [
    [0, 700],
    [700, 1500],
    [1500, layout.length],
  ] as const) {
    await map.read(start, vector.subarray(start, end), (own, into) => into.set(values.subarray(own, own + into.length)))
    await map.write(start, vector.subarray(start, end), (own, part) => back.set(part, own))
  }
  t.deepEqual(back, values)
  t.is(rootMeanSquare(vector), rootMeanSquare(vector.slice().fill(0, 1024)))
  t.deepEqual(
    (await Array.fromAsync(storedValues(layout.tensors, vector))).flatMap(part => [...part]),
    [...values],
  )
  const loaded = new Float32Array(layout.length)
  await alignStored(layout, values).read(0, loaded.fill(9).subarray(0, 700))
  await alignStored(layout, values).read(700, loaded.subarray(700))
  t.deepEqual(loaded, vector)
})

test('a founder from before roles keeps the list of its run', async t => {
  const released = '{"tensors":[{"name":"w","shape":[2]},{"name":"mask","shape":[3,3]}],"constants":{}}'
  const directory = await mkdtemp(join(tmpdir(), 'murmur-founded-'))
  t.teardown(() => rm(directory, { recursive: true }))
  const model = { kind: 'external', sha256: sha256Of(released), parameters: 11 } as const
  await writeFile(join(directory, 'run.yaml'), canonicalSpecification({ ...externalSpecification(list), model }))
  const now: TensorList = {
    tensors: [
      { name: 'w', shape: [2], role: 'trained' },
      { name: 'mask', shape: [3, 3], role: 'constant' },
    ],
    constants: {},
    fixed: { mask: { shape: [3, 3], sample: [1] } },
    labels: ['a', 'b'],
    tokens: ['c'],
    chatTemplate: 'd',
  }
  t.is(String(pinnedTensorList(await asFounded(now, directory), model.sha256)), released)
})

test('a founder whose list has version 2 keeps its run, in which a mask is averaged', async t => {
  const released =
    '{"version":2,"tensors":[{"name":"mask","shape":[2],"role":"statistic"},{"name":"w","shape":[2],"role":"trained"}],"constants":{},"fixed":{}}'
  const directory = await mkdtemp(join(tmpdir(), 'murmur-founded-'))
  t.teardown(() => rm(directory, { recursive: true }))
  const model = { kind: 'external', sha256: sha256Of(released), parameters: 4 } as const
  const specification = { ...externalSpecification(list), model }
  await writeFile(join(directory, 'run.yaml'), canonicalSpecification(specification))
  await writeFile(listPath(directory, specification), released)
  const now: TensorList = {
    tensors: [
      { name: 'mask', shape: [2], role: 'constant' },
      { name: 'w', shape: [2], role: 'trained' },
    ],
    constants: {},
    fixed: { mask: { shape: [2], sample: [1, 0] } },
    settings: { theta: 1 },
    unsaved: {},
  }
  t.is(String(pinnedTensorList(await asFounded(now, directory), model.sha256)), released)
})

test('a founder keeps its run with a first tokenizer, fewer constants or another template, but not with other tokens', async t => {
  const directory = await mkdtemp(join(tmpdir(), 'murmur-founded-'))
  t.teardown(() => rm(directory, { recursive: true }))
  const resumes = async (first: TensorList, now: TensorList): Promise<boolean> => {
    const specification = externalSpecification(first)
    await writeFile(join(directory, 'run.yaml'), canonicalSpecification(specification))
    await writeFile(listPath(directory, specification), encodeTensorList(first))
    return String(encodeTensorList(await asFounded(now, directory))) === String(encodeTensorList(first))
  }
  const released = { ...list, fixed: {}, constants: { 'head.original_module.weight': [1], base: [2] } }
  const now = { ...released, constants: { base: [2] }, tokens: ['a', 'b'], chatTemplate: 'first' }
  t.true(await resumes(released, now))
  t.false(await resumes(released, { ...now, constants: { base: [3] } }))
  t.true(await resumes(now, { ...now, chatTemplate: 'second' }))
  t.false(await resumes(now, { ...now, tokens: ['b', 'a'] }))
  const described = { ...now, settings: { theta: 1, dropped: true } }
  t.true(await resumes(described, { ...now, settings: { theta: 1, added: 2 } }))
  await t.throwsAsync(resumes(described, { ...now, settings: { theta: 2 } }), { message: /theta is 2 here and 1 in/ })
})

test('tokens and templates are compared where both sides declare a tokenizer', t => {
  const run = { ...list, tokens: ['a', 'b'], chatTemplate: 'first' }
  t.deepEqual(matchTokens(run, run), [])
  t.regex(matchTokens(run, list).join(), /^Only the run declares its tokenizer/)
  t.regex(matchTokens(list, run).join(), /^The run began without declaring its tokenizer/)
  t.throws(() => matchTokens(run, { ...run, tokens: ['a'] }), { message: /token 1 is missing here and "b" in the run/ })
  const others = [run, list, { ...run, chatTemplate: 'second' }, { ...run, chatTemplate: undefined }]
  t.deepEqual(
    others.map(own => templatesDiffer(run, own)),
    [false, false, true, true],
  )
})

test("a built-in run compares its base's tokens where both sides have one", t => {
  const run = { ...list, tokens: ['a', '<reserved>'] }
  t.deepEqual(matchBaseTokens(run, { ...list, tokens: ['a', '<reserved>', '<pad>'] }), [])
  t.deepEqual(matchBaseTokens(list, run), [])
  t.regex(matchBaseTokens(run, list).join(), /^Only the run declares its tokenizer/)
  t.throws(() => matchBaseTokens(run, { ...list, tokens: ['a', '<label>'] }), { message: /token 1 is "<label>" here/ })
})

test('a constant that is not copied must agree', t => {
  const withScales = (sample: number[]) => ({ ...list, fixed: { scales: { shape: [2], sample } } })
  t.deepEqual(matchFixed(withScales([1, 2]), withScales([1, 2.001])), {})
  t.throws(() => matchFixed(withScales([1, 2]), withScales([2, 1])), { message: /scales is a constant/ })
})

test('features are compared where both sides declare them', t => {
  const run = { ...list, features: ['age', 'sex'] }
  t.deepEqual(matchMeanings(run, run), [])
  t.regex(matchMeanings(run, list).join(), /^Only the run declares its features/)
  t.throws(() => matchMeanings(run, { ...list, features: ['age', 'sex', '\x1b[2J'] }), {
    message: /features\[2\] is "\?\[2J" here and missing in the run/,
  })
})

test('a model that began at zero accepts a partner that is fifty steps ahead', t => {
  t.notThrows(() => requirePlausible('p', 0.05, 0.001))
})
