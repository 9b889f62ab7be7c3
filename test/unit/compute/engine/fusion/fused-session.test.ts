import test, { type ExecutionContext } from 'ava'
import { GraphBuilder } from '../../../../../src/compute/engine/builder.ts'
import { openFusedSession } from '../../../../../src/compute/engine/fusion/fused-session.ts'
import { segmentsOf } from '../../../../../src/compute/engine/fusion/segments.ts'
import { type Graph, graphInputs, sizeOf, type Value } from '../../../../../src/compute/engine/graph.ts'
import { openOnnxSession } from '../../../../../src/compute/engine/onnx-session.ts'
import { optimize } from '../../../../../src/compute/engine/optimize.ts'
import type { Bindings } from '../../../../../src/compute/engine/session.ts'
import { traceTraining } from '../../../../../src/compute/engine/training-graph.ts'
import { gpt } from '../../../../../src/compute/models/gpt.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../../src/core/model/layout.ts'
import { sharedFloats } from '../../../../../src/core/vectors/parameters.ts'
import { randomGraph } from '../../../../support/random-graph.ts'

const oneThread = { provider: 'cpu', threads: 1 } as const

/** Whether it has a loop. Those that it has compute what onnxruntime does. */
async function compare(t: ExecutionContext, graph: Graph, feeds: Bindings, leastSaved: number): Promise<boolean> {
  const fused = await openFusedSession(graph, {}, leastSaved)
  if (!fused) return false
  const whole = await openOnnxSession(graph, {}, oneThread)
  const expected = await whole.run(feeds)
  await fused.run(feeds) // sums begin anew in each run
  for (const [name, found] of Object.entries(await fused.run(feeds))) {
    const wanted = expected[name] as Float32Array
    const tolerance = 1e-4 * wanted.reduce((most, value) => Math.max(most, Math.abs(value)), 0.1)
    const at = wanted.findIndex((value, i) => !(Math.abs(value - found[i]!) <= tolerance))
    t.is(at, -1, `${name}: ${found[at]} in place of ${wanted[at]}`)
  }
  await Promise.all([fused.release(), whole.release()])
  return true
}

test('random graphs give the results of onnxruntime, with every loop that fits and with few', async t => {
  const kinds = new Set<string>()
  for (let seed = 0; seed < 200; seed++) {
    const { graph, feeds } = randomGraph(random(seed))
    const leastSaved = seed % 4 === 0 ? 100 : -Infinity
    await compare(t, graph, feeds, leastSaved).catch(cause => Promise.reject(new Error(`Seed ${seed}`, { cause })))
    for (const { loop } of segmentsOf(graph, leastSaved)) if (loop) kinds.add(loop.constructor.name)
  }
  t.deepEqual([...kinds].sort(), ['CopyLoop', 'Padding', 'RowLoop', 'Transposition'])
})

test("a GPT's loss and gradients are those of onnxruntime, with attention in blocks and padded products", async t => {
  const model = gpt({ layers: 1, width: 256, heads: 4, context: 256, vocabulary: 32 })
  const layout = layoutParameters(model.parameters)
  const memory = { layout, parameters: sharedFloats(0), gradients: sharedFloats(0) }
  const graph = optimize(await traceTraining(model, 4, memory, 'float32'))
  const stream = random('fused GPT')
  const valuesOf = ({ shape, dtype }: Value) =>
    dtype === 'int32'
      ? Int32Array.from({ length: sizeOf(shape) }, () => stream.integer(32))
      : Float32Array.from({ length: sizeOf(shape) }, () => (shape.length > 1 ? 0.2 : 2) * (stream.next() - 0.5))
  const feeds = Object.fromEntries(graphInputs(graph).map(({ name, value }) => [name, valuesOf(value)]))
  t.true(await compare(t, graph, feeds, 0))
})

function graphOf(shape: readonly number[], make: (build: GraphBuilder, x: Value) => Value): Graph {
  const build = new GraphBuilder()
  return build.finish(new Map([['y', make(build, build.input('x', { shape, dtype: 'float32' }))]]))
}

async function fused(graph: Graph, bound: Bindings = {}) {
  return (await openFusedSession(graph, bound, -Infinity))!
}

test('the sigmoid is right to 2e-7, reaches 0 and 1, and keeps a NaN', async t => {
  const x = Float32Array.from({ length: 40_000 }, (_, i) => i / 800 - 25)
  x.set([-Infinity, Infinity, NaN, -80])
  const session = await fused(graphOf([100, 400], (build, x) => build.add('Sigmoid', [x])))
  const y = (await session.run({ x })).y!
  t.deepEqual([...y.subarray(0, 4)], [0, 1, NaN, 0])
  const errors = x.subarray(4).map((value, i) => Math.abs(y[i + 4]! - 1 / (1 + Math.exp(-value))))
  t.true(Math.max(...errors) <= 2e-7, `${Math.max(...errors)}`)
  await session.release()
})

test('the exponential function is right to 3e-7 of its value, from 2e-38 until it overflows', async t => {
  const x = Float32Array.from({ length: 40_000 }, (_, i) => -86.6 + (175.32 * i) / 40_000)
  x.set([-Infinity, -1e9, -88, 0, 88.73, Infinity, NaN])
  const session = await fused(graphOf([100, 400], (build, x) => build.add('Exp', [x])))
  const y = (await session.run({ x })).y!
  t.deepEqual([...y.subarray(0, 7)], [0, 0, 0, 1, Infinity, Infinity, NaN])
  const errors = x.subarray(7).map((value, i) => Math.abs(y[i + 7]! / Math.exp(value) - 1))
  t.true(Math.max(...errors) <= 3e-7, `${Math.max(...errors)}`)
  await session.release()
})

test('a split into more values than a function has parameters is left to onnxruntime', async t => {
  const graph = graphOf([1024, 4], (build, x) => {
    const rows = build.addMany('Split', [build.add('Neg', [x])], { axis: 0, sizes: Array(1024).fill(1) })
    return build.add('Concat', rows.toReversed(), { axis: 1 })
  })
  t.true(await compare(t, graph, { x: Float32Array.from({ length: 4096 }, (_, i) => i) }, -Infinity))
})

test('a row does not use sums of columns, nor sums of later rows, before they are complete', async t => {
  const x = Float32Array.from({ length: 64 }, (_, i) => i)
  for (const axis of [0, 1]) {
    const graph = graphOf([8, 8], (build, x) =>
      build.add('Sub', [x, build.add('ReduceSum', [x], { axes: [axis], keepDims: false })]),
    )
    t.true(await compare(t, graph, { x }, -Infinity))
  }
})

test('bound memory is read and written in each run, also where an output replaces an input', async t => {
  const x = Float32Array.of(1, 2, 3, 4, 5, 6, 7, 8)
  const doubling = graphOf([2, 4], (build, x) => build.add('Add', [x, x]))
  const session = await fused(doubling, { x, y: x })
  t.deepEqual(await session.run({}), {})
  await session.run({})
  t.deepEqual([...x], [4, 8, 12, 16, 20, 24, 28, 32])
  await session.release()
})

test('sessions share the memory of their loops, also after it has grown, and return results of their own', async t => {
  const negation = (rows: number) => fused(graphOf([rows, 4], (build, x) => build.add('Neg', [x])))
  const sessions = [await negation(2), await negation(2 ** 22)] as const
  const [first, , second] = await Promise.all([
    sessions[0].run({ x: new Float32Array(8).fill(1) }),
    sessions[1].run({ x: new Float32Array(2 ** 24).fill(2) }),
    sessions[0].run({ x: new Float32Array(8).fill(3) }),
  ])
  t.deepEqual([first.y, second.y], [new Float32Array(8).fill(-1), new Float32Array(8).fill(-3)])
  await Promise.all(sessions.map(session => session.release()))
})

test('a run that fails says why, and later errors have their stack', async t => {
  const build = new GraphBuilder()
  const x = build.add('Neg', [build.input('x', { shape: [2, 4], dtype: 'float32' })])
  const y = build.add('Gather', [x, build.input('i', { shape: [1], dtype: 'int32' })], { axis: 0 })
  const session = await fused(build.finish(new Map([['y', y]])))
  const [right, wrong] = [{ x: new Float32Array(8), i: Int32Array.of(1) }, new Int32Array(8).fill(5)]
  await t.throwsAsync(session.run({ ...right, i: wrong.subarray(7) }), { message: /out of.*bounds/ })
  await t.throwsAsync(session.run({ x: right.x }), { message: 'Expected `i` among the inputs, got x' })
  await t.throwsAsync(session.run({ ...right, i: wrong }), {
    message: 'Expected `i` to have 1 elements for [1], got 8',
  })
  await t.throwsAsync(session.run({ ...right, x: wrong }), { message: 'Expected `x` to be float32, got int32' })
  t.regex(new Error().stack!, /fused-session\.test/)
  await t.notThrowsAsync(session.run(right))
  await session.release()
})

test('a graph whose values do not fit WebAssembly is left to onnxruntime', async t => {
  const huge = graphOf([2 ** 20, 2 ** 10], (build, x) => build.add('Neg', [x]))
  t.is(await openFusedSession(huge, {}, -Infinity), undefined)
})
