import test from 'ava'
import { GraphBuilder } from '../../../../src/compute/engine/builder.ts'
import { openSession } from '../../../../src/compute/engine/open-session.ts'

test('outputs in given memory are not copied, and the others are returned', async t => {
  const length = 4_000_000
  const build = new GraphBuilder()
  const x = build.input('x', { shape: [length], dtype: 'float32' })
  const outputs = { twice: build.add('Add', [x, x]), sum: build.add('ReduceSum', [x], { axes: [0], keepDims: false }) }
  const memory = { x: new Float32Array(length).fill(0.5), twice: new Float32Array(length) }
  const session = await openSession(build.finish(new Map(Object.entries(outputs))), memory, {
    provider: 'cpu',
    threads: 1,
  })
  const before = process.memoryUsage().arrayBuffers
  const results = await session.run({})
  const bytes = process.memoryUsage().arrayBuffers - before
  t.true(bytes < length, `${bytes} more bytes, ${4 * length} of them a copy`)
  t.deepEqual(results, { sum: Float32Array.of(length / 2) })
  t.true(memory.twice.every(value => value === 1))
  await session.release()
})

test('a run that fails says why', async t => {
  const build = new GraphBuilder()
  const [x, i] = [build.input('x', { shape: [2], dtype: 'float32' }), build.input('i', { shape: [1], dtype: 'int32' })]
  const graph = build.finish(new Map([['y', build.add('Gather', [x, i], { axis: 0 })]]))
  const session = await openSession(graph, { y: new Float32Array(1) }, { provider: 'cpu', threads: 1 })
  const run = (index: number) => session.run({ x: Float32Array.of(1, 2), i: Int32Array.of(index) })
  await run(1)
  await t.throwsAsync(run(5), { message: /out of.*bounds/ })
  await t.throwsAsync(session.run({ x: Float32Array.of(1, 2) }), { message: 'Expected `i` among the inputs, got x' })
  await session.release()
})
