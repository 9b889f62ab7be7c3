import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import test from 'ava'
import { SteadyParameters } from '../../../../src/compute/trainer/steady-parameters.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'

const copy = (steady: SteadyParameters, offset: number, into: Float32Array) =>
  steady.peek(offset, into.length, values => into.set(values))?.step

test('parameters are copied while they do not change, and only then', t => {
  const steady = SteadyParameters.of(sharedFloats(4).fill(7))
  const into = new Float32Array(2)
  t.is(copy(steady, 0, into), undefined)
  steady.hold(3)
  t.is(copy(steady, 1, into), 3)
  t.deepEqual([...into], [7, 7])
  t.is(copy(steady, 3, into), undefined) // beyond the last one
  steady.release()
  t.is(copy(steady, 0, into), undefined)
})

test('a reader that throws does not keep the trainer waiting', t => {
  const steady = SteadyParameters.of(sharedFloats(4))
  const refuse = () => {
    throw new Error('not finite')
  }
  steady.hold(3)
  t.throws(() => steady.peek(0, 4, refuse), { message: 'not finite' })
  t.is(copy(steady, 0, new Float32Array(4)), 3)
})

test('a copy in another thread is of one step', async t => {
  const steady = SteadyParameters.of(sharedFloats(100_000))
  const thread = new Worker(new URL('../../../support/steady-thread.ts', import.meta.url), {
    workerData: steady.shared,
  })
  await once(thread, 'online')
  const into = new Float32Array(steady.shared.values.length)
  const copied = new Set<number>()
  while (copied.size < 100) {
    const step = copy(steady, 0, into)
    if (step === undefined) continue
    copied.add(step)
    if (!into.every(value => value === step)) t.fail(`at step ${step}: ${into[0]} and ${into.at(-1)}`)
  }
  await thread.terminate()
  t.pass()
})
