import test from 'ava'
import { systemClock } from '../../../../src/core/clock.ts'
import { paced } from '../../../../src/exchange/compression/streaming.ts'

test('no chunk is made after a transfer was cancelled during a turn: the next exchange may have the buffers', async t => {
  const cancel = new AbortController()
  const clock = { ...systemClock, turn: async () => cancel.abort(new Error('too late')) }
  const made = [1, 2].values().map(() => {
    t.false(cancel.signal.aborted)
    return new Uint8Array(2 ** 20)
  })
  const chunks = paced(made, clock, cancel.signal)
  await chunks.next()
  await t.throwsAsync(chunks.next(), { message: 'too late' })
})
