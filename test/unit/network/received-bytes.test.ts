import test from 'ava'
import { ReceivedBytes } from '../../../src/network/received-bytes.ts'

test('many small chunks count for the memory that they take', async t => {
  const received = new ReceivedBytes(() => {})
  for (let i = 0; i < 1000; i++) received.push(Uint8Array.of(i))
  t.is(received.length, 1000)
  t.true(received.memory > 50_000)
  for (let i = 0; i < 1000; i++) await received.read(new AbortController().signal)
  t.is(received.memory, 0)
})

const never = new AbortController().signal

test('a reader of each chunk gets what waits and what comes, and leaves the rest', async t => {
  const received = new ReceivedBytes(() => {})
  const taken: number[] = []
  const readEach = (length: number) => received.readEach(length, chunk => taken.push(...chunk), never)
  t.true(received.push(Uint8Array.of(1, 2, 3)))
  await readEach(2)
  t.is(received.length, 1)
  const reading = readEach(4)
  t.false(received.push(Uint8Array.of(4, 5)), 'nothing of it is kept')
  t.true(received.push(Uint8Array.of(6, 7)))
  await reading
  t.deepEqual(taken, [1, 2, 3, 4, 5, 6])
  t.deepEqual(await received.read(never), Uint8Array.of(7))
  t.is(received.length, 0)
})

test('what such a reader throws ends its read, and does not reach the producer', async t => {
  const received = new ReceivedBytes(() => {})
  const refuse = () => {
    throw new Error('not wanted')
  }
  const reading = received.readEach(10, refuse, never)
  t.notThrows(() => received.push(Uint8Array.of(1)))
  await t.throwsAsync(reading, { message: 'not wanted' })
})

test('such a reader gets nothing once it is cancelled: its memory may have another use', async t => {
  const received = new ReceivedBytes(() => {})
  const cancel = new AbortController()
  const reading = received.readEach(10, () => t.fail(), cancel.signal)
  cancel.abort(new Error('no longer wanted'))
  await t.throwsAsync(reading, { message: 'no longer wanted' })
  t.true(received.push(Uint8Array.of(1)))
})
