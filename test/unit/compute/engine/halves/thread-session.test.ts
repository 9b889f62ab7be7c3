import test from 'ava'
import { GraphBuilder } from '../../../../../src/compute/engine/builder.ts'
import { openThreadSession } from '../../../../../src/compute/engine/halves/thread-session.ts'

const init = { provider: 'cpu', threads: 1 } as const

function negation() {
  const build = new GraphBuilder()
  return build.finish(new Map([['y', build.add('Neg', [build.input('x', { shape: [2], dtype: 'float32' })])]]))
}

test.serial('a failure in the thread rejects that run and every later one', async t => {
  const session = await openThreadSession(negation(), {}, init)
  t.teardown(() => session.release())
  t.deepEqual(await session.run({ x: Float32Array.of(1, -2) }), { y: Float32Array.of(-1, 2) })
  const message = /^The thread of a session failed: Expected `x` among the inputs/
  await t.throwsAsync(session.run({}), { message })
  await t.throwsAsync(session.run({ x: Float32Array.of(1, -2) }), { message })
})

test.serial('a graph that does not open in the thread is an error', async t => {
  await t.throwsAsync(openThreadSession(negation(), { x: new Float32Array(3) }, init), {
    message: /to have 2 elements/,
  })
})

test.serial('a run that is under way ends before its session is released', async t => {
  const session = await openThreadSession(negation(), {}, init)
  const run = session.run({ x: Float32Array.of(1, -2) })
  await session.release()
  t.deepEqual(await run, { y: Float32Array.of(-1, 2) })
})

test.serial('a session keeps its process alive only while a run is under way', async t => {
  const ports = () => process.getActiveResourcesInfo().filter(name => name === 'MessagePort').length
  const before = ports()
  const session = await openThreadSession(negation(), {}, init)
  t.teardown(() => session.release())
  const idle = ports()
  const run = session.run({ x: Float32Array.of(1, -2) })
  t.true(ports() > before)
  await run
  t.deepEqual([idle, ports()], [before, before])
})
