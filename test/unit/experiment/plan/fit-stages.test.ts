import test from 'ava'
import type { SequenceModel } from '../../../../src/compute/models/model.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { fitStages } from '../../../../src/experiment/plan/fit-stages.ts'

const sizes = { layers: 32, width: 4096, heads: 32, keyValueHeads: 8, inner: 14_336, context: 512, tied: false }
const create = createModel(createModel.settings.parse({ kind: 'llama', ...sizes }))
const llama8b = (await create({ data: { kind: 'text', vocabulary: 128_256 }, seed: 0, file: '' })) as SequenceModel

const planned = (gigabytes: number[], blocks?: number[]): string[] =>
  fitStages(llama8b, { memory: gigabytes.map(each => 1e9 * each), batch: 8, context: 512, blocks }).map(
    stage => `${stage.blocks} ${stage.weights}`,
  )

test('a larger card takes more blocks, but only those that the smaller one lacks room for', t => {
  t.deepEqual(planned([24, 80]), ['15 bfloat16', '17 bfloat16'])
  // A block has 436 MB, and weights get three quarters of 8 GB.
  t.deepEqual(planned([24, 8]), ['19 bfloat16', '13 bfloat16'])
})

test('stages are quantized where no cut fits otherwise, and a given cut stays', t => {
  t.deepEqual(planned([8, 8]), ['15 nf4', '17 nf4'])
  t.deepEqual(planned([2, 2]), ['15 null', '17 null'])
  t.deepEqual(planned([24, 8], [2, 30]), ['2 bfloat16', '30 nf4'])
  t.throws(() => planned([8, 8], [2, 3]), { message: /add up to 32, the layers of the base, got 5/ })
})

test("the adapter's copies count towards a stage's memory", t => {
  const needs = (rank: number) =>
    fitStages(llama8b, { memory: [24e9, 24e9], batch: 8, context: 512, rank })[1]!.needs.nf4
  t.true(needs(64) - needs(0) > 1e9)
})
