import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters, type TensorSpec } from '../../../../src/core/model/layout.ts'

test('tensors are contiguous, part by part, and name their shard', t => {
  const layout = layoutParameters(
    [
      { name: 'tokens', shape: [5], part: 'embedding' },
      { name: 'weight', shape: [2, 3], part: 'head' },
      { name: 'scale', shape: [], part: 'embedding' },
    ],
    2,
  )
  t.deepEqual(
    layout.tensors.map(({ name, shard, offset, length }) => [name, shard, offset, length]),
    [
      ['tokens', 'embedding', 0, 5],
      ['scale', 'embedding', 5, 1],
      ['weight', 'head', 6, 6],
    ],
  )
  t.is(layout.length, 12)
  t.deepEqual(layout.shards, [
    { name: 'embedding', offset: 0, length: 6 },
    { name: 'head', offset: 6, length: 6 },
  ])
})

test('a shard is named after its first and its last part', t => {
  const parts = ['embedding', 'blocks-0', 'blocks-1', 'blocks-2', 'blocks-3', 'blocks-4', 'head']
  const specs = parts.map((part): TensorSpec => ({ name: part, shape: [10], part }))
  const names = (count: number) => layoutParameters(specs, count).shards.map(({ name }) => name)
  t.deepEqual(names(1), ['embedding-to-head'])
  t.deepEqual(names(3), ['embedding-to-blocks-0', 'blocks-1-3', 'blocks-4-to-head'])
  t.deepEqual(names(7), parts)
})

test('shards of equal parts have equal sizes', t => {
  const specs = Array.from({ length: 8 }, (_, i) => ({ name: `t${i}`, shape: [10], part: `blocks-${i}` }))
  t.deepEqual(
    layoutParameters(specs, 4).shards.map(({ offset, length }) => [offset, length]),
    [
      [0, 20],
      [20, 20],
      [40, 20],
      [60, 20],
    ],
  )
})

test('shards cover the vector once, end at boundaries of parts, and never outnumber them', t => {
  const stream = random('layout')
  for (let round = 0; round < 300; round++) {
    const specs: TensorSpec[] = Array.from({ length: 1 + stream.integer(12) }, (_, i) => ({
      name: `t${i}`,
      shape: [1 + stream.integer(50), 1 + stream.integer(4)],
      part: `blocks-${stream.integer(6)}`,
    }))
    const count = 1 + stream.integer(8)
    const { tensors, shards, length } = layoutParameters(specs, count)
    const parts = new Set(specs.map(({ part }) => part)).size
    t.is(shards.length, Math.min(count, parts))
    t.is(new Set(shards.map(({ name }) => name)).size, shards.length)
    let end = 0
    for (const shard of shards) {
      t.is(shard.offset, end)
      t.true(shard.length > 0)
      end += shard.length
      const inside = tensors.filter(tensor => tensor.shard === shard.name)
      t.true(inside.every(tensor => tensor.offset >= shard.offset && tensor.offset + tensor.length <= end))
      const outside = tensors.filter(tensor => tensor.shard !== shard.name)
      for (const { part } of outside) t.false(inside.some(tensor => tensor.part === part))
    }
    t.is(end, length)
  }
})

test('a model of more parts than a heartbeat can name has shards of several', t => {
  const specs = Array.from({ length: 300 }, (_, i) => ({ name: `t${i}`, shape: [10], part: `blocks-${i}` }))
  const { shards, length } = layoutParameters(specs, 300)
  t.is(shards.length, 128)
  t.is(
    shards.reduce((sum, shard) => sum + shard.length, 0),
    length,
  )
})

test('small models are one shard, large ones several, where nobody chooses', t => {
  const specs = (size: number) =>
    Array.from({ length: 10 }, (_, i) => ({ name: `t${i}`, shape: [size], part: `p-${i}` }))
  t.is(layoutParameters(specs(100_000), 'auto').shards.length, 1)
  t.is(layoutParameters(specs(1_000_000), 'auto').shards.length, 3)
})
