import test from 'ava'
import { benchmarkPresets } from '../../../../../src/compute/engine/benchmark.ts'
import { GraphBuilder } from '../../../../../src/compute/engine/builder.ts'
import { planMemory } from '../../../../../src/compute/engine/fusion/memory-plan.ts'
import { LEAST_SAVED, type Segment, segmentsOf } from '../../../../../src/compute/engine/fusion/segments.ts'
import { type Graph, sizeOf } from '../../../../../src/compute/engine/graph.ts'
import { activationBytes } from '../../../../../src/compute/engine/liveness.ts'
import { optimize } from '../../../../../src/compute/engine/optimize.ts'
import { traceTraining } from '../../../../../src/compute/engine/training-graph.ts'
import { type GptInit, gpt } from '../../../../../src/compute/models/gpt.ts'
import { layoutParameters } from '../../../../../src/core/model/layout.ts'

async function stepOf({ model: init, batch }: { model: GptInit; batch: number }): Promise<Graph> {
  const model = gpt(init)
  const layout = layoutParameters(model.parameters)
  return optimize(await traceTraining(model, batch, { layout }, 'float32'))
}

const described = (segments: readonly Segment[]) =>
  segments.map(({ loop, nodes }) => loop?.constructor.name ?? nodes.map(({ op }) => op).join(' '))

test('in the blocks of the medium GPT, onnxruntime keeps little but products, and the loops share their memory', async t => {
  const graph = await stepOf(benchmarkPresets.medium)
  const segments = segmentsOf(graph, LEAST_SAVED)
  const left = segments.flatMap(({ loop, nodes }) => (loop ? [] : nodes))
  const large = left.filter(({ outputs }) => sizeOf(outputs[0]!.shape) >= 1024 * 1152).map(({ op }) => op)
  t.deepEqual([...new Set(large)], ['MatMul', 'Add'], 'onnxruntime adds the bias of attention within its product')
  t.false(left.some(({ op }) => ['Sigmoid', 'Sqrt', 'Pad', 'Split', 'Concat'].includes(op)))
  t.true(planMemory(graph, segments).bytes <= activationBytes(graph))
})

test('a tiny model has no loop: a cut would cost more than it saves', async t => {
  const graph = await stepOf({ model: { layers: 2, width: 32, heads: 2, context: 32, vocabulary: 64 }, batch: 8 })
  t.is(segmentsOf(graph, LEAST_SAVED).length, 1)
})

const matrix = { shape: [4096, 4096], dtype: 'float32' } as const

test('a short chain on the inputs is no loop, because it would need copies of them', t => {
  const build = new GraphBuilder()
  const [weight, change] = [build.input('weight', matrix), build.input('change', matrix)]
  const adapted = build.add('Add', [weight, build.add('Neg', [build.add('MatMul', [change, change])])])
  const graph = build.finish(new Map([['y', build.add('MatMul', [adapted, adapted])]]))
  t.deepEqual(described(segmentsOf(graph, LEAST_SAVED)), ['MatMul Neg Add MatMul'])
})

test('a loop moves up to the last one, unless it needs a value from between them or writes an output', t => {
  const partsWith = (turned: 'chain' | 'product', isOutput = false) => {
    const build = new GraphBuilder()
    const x = build.input('x', matrix)
    const chain = build.add('Neg', [build.add('Sigmoid', [build.add('MatMul', [x, x])])])
    const product = build.add('MatMul', [chain, x])
    const left = build.add('Transpose', [{ chain, product }[turned]], { order: [1, 0] })
    const outputs = new Map([['y', build.add('MatMul', [left, product])]])
    return described(segmentsOf(build.finish(isOutput ? outputs.set('left', left) : outputs), -Infinity))
  }
  const inOrder = ['MatMul', 'RowLoop', 'MatMul', 'Transposition', 'MatMul']
  t.deepEqual(partsWith('chain'), ['MatMul', 'RowLoop', 'Transposition', 'MatMul MatMul'])
  t.deepEqual(partsWith('product'), inOrder)
  t.deepEqual(partsWith('chain', true), inOrder)
})
