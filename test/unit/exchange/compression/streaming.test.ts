import test from 'ava'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { float32 } from '../../../../src/exchange/compression/float32.ts'
import { sendChunks, sendValues } from '../../../../src/exchange/compression/streaming.ts'
import { decodeAsReceived, encodeOnce, wireFormat } from '../../../../src/exchange/compression/wire-format.ts'
import type { Channel } from '../../../../src/network/transport.ts'

const never = new AbortController().signal

/** Keeps what it is given, or copies of it. */
function sink(copiesChunks: boolean) {
  const kept: Uint8Array[] = []
  const sendBulk: Channel['sendBulk'] = async source => {
    for await (const chunk of source) kept.push(copiesChunks ? chunk.slice() : chunk)
  }
  return { copiesChunks, sendBulk, bytes: () => kept.flatMap(chunk => [...chunk]) }
}

test('no chunk is made after a transfer was cancelled during a turn: the next exchange may have the buffers', async t => {
  const cancel = new AbortController()
  const clock = { ...systemClock, turn: async () => cancel.abort(new Error('too late')) }
  const made = [1, 2].values().map(() => {
    t.false(cancel.signal.aborted)
    return new Uint8Array(2 ** 20)
  })
  await t.throwsAsync(sendChunks(sink(true), made, clock, cancel.signal), { message: 'too late' })
})

test('chunks are freed only by a channel that copies them, and only those with a buffer of their own', async t => {
  for (const copies of [true, false]) {
    const [channel, whole] = [sink(copies), Uint8Array.of(3, 4)]
    const chunks = [Uint8Array.of(1, 2), whole.subarray(0, 1), whole.subarray(1)]
    await sendChunks(channel, chunks, systemClock, never)
    t.deepEqual(channel.bytes(), [1, 2, 3, 4])
    t.is(chunks[0]!.length, copies ? 0 : 2)
  }
})

test('values that were encoded once reach each of several receivers', async t => {
  const values = Float32Array.of(1, 2, 3)
  const { encoding } = encodeOnce(wireFormat('float32'), values, values)
  for (const channel of [sink(true), sink(true)]) {
    await sendValues(channel, encoding, values, systemClock, never)
    t.deepEqual(channel.bytes(), [...float32.encode(values).next().value])
  }
})

test('sending and decoding as received leave the values intact, and a channel that keeps chunks gets copies', async t => {
  for (const copies of [true, false]) {
    const [channel, values] = [sink(copies), Float32Array.of(1, 2, 3)]
    await sendValues(channel, float32, values, systemClock, never)
    decodeAsReceived(wireFormat('float32'), values, values)
    t.deepEqual(values, Float32Array.of(1, 2, 3))
    values.fill(0)
    t.deepEqual(new Float32Array(Uint8Array.from(channel.bytes()).buffer), Float32Array.of(1, 2, 3))
  }
})
