import test from 'ava'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { layoutParameters, type TensorSpec } from '../../../../src/core/model/layout.ts'
import { expertLayout, layoutHosted, layoutPath, trunkLength } from '../../../../src/core/model/shard-layout.ts'
import { loadExperiment } from '../../../../src/experiment/specification/load-experiment.ts'
import { shardDigest } from '../../../../src/peer/transfer/state-protocol.ts'
import { textModelOf } from '../../../../src/run/checkpoint/checkpoint-model.ts'

const specs: TensorSpec[] = [
  { name: 'wte', shape: [4, 2], part: 'embedding' },
  { name: 'h.0.attn', shape: [2, 2], part: 'blocks-0' },
  { name: 'h.0.mlp', shape: [2, 3], part: 'blocks-0', expert: true },
  { name: 'h.1.attn', shape: [2, 2], part: 'blocks-1' },
  { name: 'h.1.mlp', shape: [2, 3], part: 'blocks-1', expert: true },
]

test('a path has the tensors of the model without experts, the trunk first', t => {
  const path = layoutPath(specs, 1)
  t.is(path.length, layoutParameters(specs).length)
  t.deepEqual(
    path.tensors.map(({ name, offset }) => [name, offset]),
    [
      ['wte', 0],
      ['h.0.attn', 8],
      ['h.1.attn', 12],
      ['h.0.mlp', 16],
      ['h.1.mlp', 22],
    ],
  )
  t.deepEqual(
    path.shards.map(({ name, offset, length }) => [name, offset, length]),
    [
      ['trunk', 0, 16],
      ['expert', 16, 12],
    ],
  )
  t.is(layoutPath(specs, 2).shards.length, 3, 'a large trunk is averaged in several shards')
})

test('each hosted expert is a shard, which is the same at all its hosts', t => {
  const path = layoutPath(specs, 1)
  const one = layoutHosted(path, [2])
  const both = layoutHosted(path, [0, 2])
  t.deepEqual(
    both.shards.map(({ name, offset }) => [name, offset]),
    [
      ['trunk', 0],
      ['expert-0', 16],
      ['expert-2', 28],
    ],
  )
  t.deepEqual(both.tensors.at(-1), { ...both.tensors.at(-1)!, name: 'expert-2.h.1.mlp', offset: 34, shard: 'expert-2' })
  for (const name of ['trunk', 'expert-2']) {
    const digests = [one, both].map(layout => shardDigest(layout, layout.shards.find(shard => shard.name === name)!))
    t.is(digests[0], digests[1])
  }
  const alone = expertLayout(layoutHosted(path, [0]), 'expert-2')
  t.is(alone.length, 12)
  t.is(shardDigest(alone, alone.shards[0]!), shardDigest(one, one.shards[1]!))
})

test('in the experiment on experts, all peers average less than half of what one holds', async t => {
  const { treatments } = await loadExperiment('experts')
  const { run } = treatments.find(({ arm }) => arm === 'experts')!.candidates[0]!
  const path = layoutPath((await textModelOf(run, byteTokenizer)).parameters, run.shards)
  t.log(trunkLength(path), path.length, run.data)
  t.is(Math.round((100 * trunkLength(path)) / path.length), 47, 'per cent')
})
