import test from 'ava'
import { exampleBatch } from '../../../../src/compute/data/examples/example-batch.ts'
import { packedRow, type SequenceGraphs } from '../../../../src/compute/pipeline/adapted-stage.ts'
import {
  headRows,
  packPasses,
  passLimits,
  requirePacking,
  rowsOf,
} from '../../../../src/compute/pipeline/packed-passes.ts'
import { MOST_SPANS, type PassPacking } from '../../../../src/core/model/shard-host.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'

/** Begins with the prompt 1, 2, 3. The last `answer` tokens are trained. */
function example(id: number, length: number, answer: number) {
  const tokens = Array.from({ length }, (_, i) => (i < 3 ? i + 1 : 100 * id + i))
  return { tokens, trained: tokens.map((_, i) => i >= length - answer) }
}

test('a pass holds the shared prompt once and no padding, and names the trained rows', t => {
  const [pass, ...others] = packPasses([example(1, 6, 1), example(2, 7, 2)], 64, passLimits(64, 2))
  t.deepEqual(others, [])
  t.deepEqual([...pass!.batch.inputs!], [1, 2, 3, 203, 204, 205, 103, 104])
  t.deepEqual([...pass!.batch.targets!], [205, 206, 105])
  t.deepEqual(headRows(pass!.packing!), [4, 5, 7])
})

test('passes fit every stage, and their shares are those of the trained tokens', t => {
  const examples = Array.from({ length: 30 }, (_, i) => example(i, 10 + 3 * i, 1 + (i % 5)))
  for (const tokens of [1, 200, 5000]) {
    const passes = packPasses(examples, tokens, passLimits(100, 30))
    for (const { packing, share, batch } of passes) {
      t.notThrows(() => requirePacking(packing, batch.inputs!.length, passLimits(100, 30)))
      t.is(share, batch.targets!.length / 90)
    }
    t.is(passes.flatMap(({ packing }) => packing!.sizes).length, 30)
  }
})

test('PyTorch gets a batch of eight short examples in one or two passes, and the built-in engine in enough for all stages', t => {
  const batch = exampleBatch(Array.from({ length: 8 }, (_, i) => example(i, 70 + 3 * i, 20)))
  const passes = (backend: 'pytorch' | 'cpu', width: number) => {
    const init = { arena: createArena(), batchSize: 8, index: 0, count: 3, context: 1024, backend, width }
    return packedRow({} as SequenceGraphs, init).divide!(batch, 0).length
  }
  t.deepEqual([passes('pytorch', 576), passes('pytorch', 2048)], [1, 2])
  t.true(passes('cpu', 576) >= 4)
})

test('a shared prompt of any length adds at most half to the rows that a batch of 32 sends', t => {
  const rowsWith = (prompt: number, backend: 'pytorch' | 'cpu') => {
    const examples = Array.from({ length: 32 }, (_, i) => example(i, 32 + (i % 5), 6)).map(({ tokens, trained }) => ({
      tokens: [...Array(prompt).fill(7), ...tokens],
      trained: [...Array(prompt).fill(false), ...trained],
    }))
    const init = { arena: createArena(), batchSize: 32, index: 0, count: 3, context: 1024, backend, width: 64 }
    const passes = packedRow({} as SequenceGraphs, init).divide!(exampleBatch(examples), 0)
    for (const { packing } of passes) requirePacking(packing, rowsOf(packing!), passLimits(1024, 32))
    return passes.reduce((sum, { packing }) => sum + rowsOf(packing!), 0)
  }
  for (const backend of ['pytorch', 'cpu'] as const)
    for (const prompt of [20, 100, 400]) t.true(rowsWith(prompt, backend) <= 1.5 * rowsWith(0, backend), `${prompt}`)
})

test('an example with more runs of trained tokens than a call can list still finds its targets', t => {
  const tokens = Array.from({ length: 2 * MOST_SPANS + 8 }, (_, i) => i)
  const [{ batch, packing }] = packPasses(
    [{ tokens, trained: tokens.map(i => i > 0 && i % 2 === 0) }],
    64,
    passLimits(4096, 1),
  ) as [ReturnType<typeof packPasses>[0]]
  const sent = headRows(packing!)
  t.is(packing!.spans.length, 1)
  t.true(batch.targets!.every((target, i) => sent[batch.rows![i]!]! + 1 === target))
})

test('a packing that needs more room than the run has, or names rows that the pass lacks, is refused', t => {
  const good: PassPacking = { prefix: 10, sizes: [20, 20], spans: [[15, 30]] }
  const limits = passLimits(64, 4)
  const refused: Partial<PassPacking>[] = [
    { sizes: [60] },
    { prefix: 40, sizes: [1, 1, 1, 1, 1] },
    { sizes: [50, 50, 50] },
    { spans: [[15, 51]] },
    { spans: [[15, 15]] },
    { spans: [good.spans[0]!, [29, 31]] },
  ]
  t.notThrows(() => requirePacking(good, 50, limits))
  t.throws(() => requirePacking(good, 49, limits), { code: 'MESSAGE_INVALID' })
  for (const packing of refused.map(changes => ({ ...good, ...changes })))
    t.throws(() => requirePacking(packing, rowsOf(packing), limits), { code: 'MESSAGE_INVALID' })
})
