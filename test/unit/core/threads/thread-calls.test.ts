import { once } from 'node:events'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import test, { type ExecutionContext } from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { type CallPort, ThreadCalls } from '../../../../src/core/threads/thread-calls.ts'
import { handOver } from '../../../../src/core/threads/thread-values.ts'
import { createArena, simdFor } from '../../../../src/core/vectors/arena.ts'

const portOf = (port: MessagePort): CallPort => ({
  postMessage: (message, moved) => port.postMessage(message, moved),
  onMessage: listener => port.on('message', listener),
})

/** Two ends with an arena each on the same memory, as two threads have. */
function connect<Api extends object>(t: ExecutionContext, api: Api) {
  const { port1, port2 } = new MessageChannel()
  t.teardown(() => port1.close())
  const arena = createArena()
  const served = new ThreadCalls(portOf(port2), { code: 'TRAINER_FAILED', arena: createArena(arena.memory) })
  served.serve(api)
  return { arena, served, calls: new ThreadCalls<Api>(portOf(port1), { code: 'USAGE', arena }) }
}

test('vectors of the arena stay in place and can use SIMD, in fields of arguments and of results', async t => {
  const { calls, arena } = connect(t, {
    fill: ({ moments }: { moments: { first: Float32Array } }) => ({
      hasSimd: simdFor(1, moments.first) !== undefined,
      filled: moments.first.fill(3),
    }),
  })
  const first = arena.floats(8).subarray(2, 4)
  const moments = { first }
  const { hasSimd, filled } = await calls.call('fill', { moments })
  t.deepEqual([hasSimd, [...first], filled.byteOffset], [true, [3, 3], first.byteOffset])
  t.truthy(simdFor(1, first, filled))
  t.is(moments.first, first)
})

test('bytes that are handed over move both ways, unless their buffer holds more', async t => {
  const answer = Uint8Array.of(7, 8)
  const { calls } = connect(t, { swap: (given: object) => ({ given, answer: handOver(answer) }) })
  const [moved, kept, whole] = [Uint8Array.of(1, 2), Uint8Array.of(3), Uint8Array.of(4, 5)]
  const given = { moved: handOver(moved), kept, part: handOver(whole.subarray(1)) }
  const expected = structuredClone({ given, answer })
  t.deepEqual(await calls.call('swap', given), expected)
  t.deepEqual([moved.length, answer.length, kept.length, whole.length], [0, 0, 1, 2])
})

test('data arrives unchanged, even if it looks like a reference', async t => {
  const { calls } = connect(t, { echo: (value: unknown) => value })
  const value = { packed: [[0], ['listener', 0, 0]], reference: ['signal', 'own'], own: Float32Array.of(1), no: null }
  t.deepEqual(await calls.call('echo', value), value)
})

test('listeners hear everything in order, before the result', async t => {
  const { calls } = connect(t, {
    count(onOdd: (n: number) => void, init: { onEven(n: number): void }) {
      for (const n of [1, 2, 3]) (n % 2 ? onOdd : init.onEven)(n)
      return 'done'
    },
  })
  const heard: unknown[] = []
  heard.push(await calls.call('count', n => heard.push(n), { onEven: n => heard.push(-n) }))
  t.deepEqual(heard, [1, -2, 3, 'done'])
})

test('a signal reaches the method, whether it fires before or after the call, and the method still answers', async t => {
  const { calls } = connect(t, { wait: (signal: AbortSignal) => once(signal, 'abort').then(() => signal.reason.code) })
  const stop = new AbortController()
  const waiting = calls.call('wait', stop.signal)
  stop.abort()
  t.deepEqual([await waiting, await calls.call('wait', stop.signal)], ['CANCELLED', 'CANCELLED'])
})

test("an error keeps its code and details, and any other gets the serving end's code", async t => {
  const details = { key: 'batch' }
  const { calls } = connect(t, {
    fail(isOurs: boolean) {
      throw isOurs ? new MurmurError({ code: 'DATA_INVALID', message: 'ours', details }) : new TypeError('other')
    },
  })
  const error = await t.throwsAsync(calls.call('fail', true), { instanceOf: MurmurError, code: 'DATA_INVALID' })
  t.deepEqual(error.details, details)
  await t.throwsAsync(calls.call('fail', false), { code: 'TRAINER_FAILED', message: 'other' })
})

test("a failed end rejects pending and later calls, ignored ones quietly, and cancels the other end's", async t => {
  const called = Promise.withResolvers<AbortSignal>()
  const { calls, served } = connect(t, {
    async wait(signal: AbortSignal) {
      called.resolve(signal)
      await new Promise(() => {})
    },
  })
  const { signal } = new AbortController()
  const pending = calls.call('wait', signal)
  const running = await called.promise
  const error = new Error('ended')
  calls.fail(error)
  void calls.call('wait', signal)
  await t.throwsAsync(pending, { is: error })
  await t.throwsAsync(calls.call('wait', signal), { is: error })
  t.false(running.aborted)
  served.fail(error)
  t.true(running.aborted)
})
