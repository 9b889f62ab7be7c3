import { mock } from 'node:test'
import test from 'ava'
import { StreamState } from '../../../../src/network/libp2p/stream-state.ts'

const { signal } = new AbortController()

test.beforeEach(() => mock.timers.enable({ apis: ['setTimeout'] }))
test.afterEach.always(() => mock.timers.reset())

/** A stream that is closed on this side, and how often it was reset. */
function closed() {
  let resets = 0
  const state = new StreamState('far', { abort: () => (resets += 1), onRead: () => {} })
  state.resetWhenSilent()
  const resetsAfter = (ms: number) => {
    mock.timers.tick(ms)
    return resets
  }
  return { state, resetsAfter }
}

test.serial('a stream that the other side never ends is reset after ten silent seconds', t => {
  const { resetsAfter } = closed()
  t.is(resetsAfter(9_999), 0)
  t.is(resetsAfter(1), 1)
  t.is(resetsAfter(60_000), 1)
})

test.serial('a stream that still gets bytes, or has a reader, stays open', async t => {
  const { state, resetsAfter } = closed()
  state.onArrival(1)
  t.is(resetsAfter(10_000), 0)
  const read = state.read(signal)
  t.is(resetsAfter(10_000), 0)
  state.received.push(Buffer.from('a'))
  await read
  t.is(resetsAfter(10_000), 1)
})

test.serial('bytes that nobody will read do not keep a stream open', t => {
  const { state, resetsAfter } = closed()
  state.release()
  state.onArrival(1)
  t.is(resetsAfter(10_000), 1)
})

test.serial('a stream is not reset while its last bytes may still be crossing a slow link', t => {
  const { state, resetsAfter } = closed()
  state.onSent(3_200_000)
  state.resetWhenSilent()
  t.is(resetsAfter(109_999), 0)
  t.is(resetsAfter(1), 1)
})

test.serial('a stream that ended is left alone', t => {
  const { state, resetsAfter } = closed()
  state.onClose(undefined)
  t.is(resetsAfter(60_000), 0)
})
