import test from 'ava'
import { abortable } from '../../../../../src/core/time/deadline.ts'
import { VirtualTime } from '../../../../../src/core/time/virtual-time.ts'
import { TransferTurns } from '../../../../../src/peer/shards/copies/transfer-turns.ts'

const { signal } = new AbortController()
const stall = (inner: AbortSignal) => abortable(new Promise<void>(() => {}), inner)

for (const [length, allowed] of [
  [1000, 2],
  [100_000_000, 1],
] as const) {
  test(`timeouts of an expert of ${length} values bar a peer after more than ${allowed}`, async t => {
    const time = new VirtualTime()
    const turns = new TransferTurns(time, length)
    const barred: boolean[] = []
    for (let i = 0; i <= allowed; i++) {
      await t.throwsAsync(time.run(turns.run('peer', { name: 'expert-0', offset: 0, length }, signal, stall)))
      barred.push(turns.isBarred('peer'))
    }
    t.deepEqual(barred, [...Array(allowed).fill(false), true])
  })
}

test('eight transfers may wait, and those that have ended make room', async t => {
  const turns = new TransferTurns(new VirtualTime(), 1)
  const { promise, resolve } = Promise.withResolvers<void>()
  const waiting: Promise<void>[] = []
  while (!turns.isBusy('another') && waiting.length < 100) {
    waiting.push(turns.run('peer', { name: 'expert-0', offset: 0, length: 1 }, signal, () => promise))
  }
  t.is(waiting.length, 8)
  resolve()
  await Promise.all(waiting)
  t.false(turns.isBusy('another'))
})
