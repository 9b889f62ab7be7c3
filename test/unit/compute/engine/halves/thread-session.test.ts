import test from 'ava'
import { GraphBuilder } from '../../../../../src/compute/engine/builder.ts'
import { openThreadSession } from '../../../../../src/compute/engine/halves/thread-session.ts'

const init = { provider: 'cpu', threads: 1 } as const

function negation() {
  const build = new GraphBuilder()
  return build.finish(new Map([['y', build.add('Neg', [build.input('x', { shape: [2], dtype: 'float32' })])]]))
}

test('a failure in the thread rejects that run and every later one', async t => {
  const session = await openThreadSession(negation(), {}, init)
  t.teardown(() => session.release())
  t.deepEqual(await session.run({ x: Float32Array.of(1, -2) }), { y: Float32Array.of(-1, 2) })
  const message = /^The thread of a session failed: Expected `x` among the inputs/
  await t.throwsAsync(session.run({}), { message })
  await t.throwsAsync(session.run({ x: Float32Array.of(1, -2) }), { message })
})

test('a graph that does not open in the thread is an error', async t => {
  await t.throwsAsync(openThreadSession(negation(), { x: new Float32Array(3) }, init), {
    message: /to have 2 elements/,
  })
})
