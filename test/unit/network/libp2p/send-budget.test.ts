import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { SendBudget } from '../../../../src/network/libp2p/send-budget.ts'

/** A writer that never runs out of data, on a path with an unlimited queue, in modelled time. */
function saturatedPath(roundTripMs: number) {
  let [now, freeAt] = [0, 0]
  let pong = () => {}
  const budget = new SendBudget(
    () =>
      new Promise(resolve => {
        const ms = Math.max(0, freeAt - now) + roundTripMs
        pong = () => {
          now += ms
          resolve(ms)
        }
      }),
  )
  return async (megabits: number, rounds: number) => {
    const begun = now
    let [busyMs, queueMs] = [0, 0]
    for (let round = 0; round < rounds; round++) {
      const ms = budget.take(Infinity, () => {}) / (125 * megabits)
      busyMs += ms
      freeAt = Math.max(freeAt, now) + ms
      queueMs = Math.max(queueMs, freeAt - now)
      pong()
      await turn()
    }
    return { queueMs, utilization: busyMs / (freeAt - begun) }
  }
}

for (const [megabits, roundTripMs] of [
  [2, 1],
  [2, 80],
  [20, 50],
  [100, 300],
  [300, 100],
] as const) {
  test(`${megabits} Mb/s at ${roundTripMs} ms: the link is full and its queue short`, async t => {
    const { queueMs, utilization } = await saturatedPath(roundTripMs)(megabits, 200)
    t.true(queueMs < 700, `${queueMs} ms`)
    t.true(utilization > 0.9, `${utilization}`)
  })
}

test('the budget follows a link that slows down and recovers', async t => {
  const run = saturatedPath(80)
  await run(100, 20)
  await run(2, 10)
  t.true((await run(2, 20)).queueMs < 700)
  t.true((await run(100, 100)).utilization > 0.9)
})

test('a closing connection wakes the writers that wait', async t => {
  const budget = new SendBudget(() => Promise.reject(new Error('closed')))
  budget.take(Infinity, () => {})
  await new Promise<void>(resolve => t.is(budget.take(1, resolve), 0))
})
