import test from 'ava'
import { ExchangeBudget } from '../../../../src/exchange/averaging/exchange-budget.ts'
import type { Traffic } from '../../../../src/exchange/metered-channel.ts'

interface Simulated {
  /** Milliseconds that a step takes; exchanges take none. */
  stepMs: number
  steps: number
  shards?: number
  /** Bytes an hour. */
  budget?: number
  /** Of the partner, at each exchange. */
  distance?(step: number): number
  /** What each exchange takes of link and processor. */
  traffic(exchange: number): Partial<Traffic>
}

/** Begins every exchange that is due, and returns the steps at which they began, by shard. */
function exchanges({ stepMs, steps, shards = 1, budget, distance, traffic }: Simulated): number[][] {
  let now = 0
  const processorTime = () => ({ thread: 0, process: now })
  const clock = { now: () => now, date: () => now, sleep: async () => {}, turn: async () => {} }
  const pace = new ExchangeBudget({ clock, processorTime }, { shards, budget })
  const begun = Array.from({ length: shards }, (): number[] => [])
  let count = 0
  for (let step = 1; step <= steps; step++) {
    now += stepMs
    for (let due = pace.next(step); due !== undefined; due = pace.next(step)) {
      begun[due]!.push(step)
      pace.charge({ bytesSent: 0, bytesReceived: 0, ...traffic(count++) })
      if (distance) pace.found(due, distance(step))
    }
  }
  return begun
}

test('exchanges that cost nothing follow every step, and no faster', t => {
  const begun = exchanges({ stepMs: 10, steps: 50, shards: 3, traffic: () => ({}) })
  const every = Array.from({ length: 50 }, (_, i) => i + 1)
  t.deepEqual(begun, [every, every, every])
})

test('exchanges use half of the link in each direction', t => {
  // 10,000 bytes there and back at 100 bytes a millisecond: 100 ms in each direction, 200 ms of time, 20 steps.
  const traffic = () => ({ bytesSent: 10_000, bytesReceived: 10_000, throughput: 100 })
  t.is(exchanges({ stepMs: 10, steps: 1000, traffic })[0]!.length, 50)
})

test('a budget holds at any price', t => {
  // 1,000 bytes a second, 10,000 for each exchange: one in ten seconds, a thousand steps.
  const traffic = () => ({ bytesSent: 6000, bytesReceived: 4000 })
  t.is(exchanges({ stepMs: 10, steps: 10_000, budget: 3_600_000, traffic })[0]!.length, 10)
})

test('exchanges use 3% of the processor time', t => {
  const [begun] = exchanges({ stepMs: 10, steps: 1000, traffic: () => ({ processorMs: 2.99 }) })
  t.is(begun!.length, 101) // one is saved up
})

test('a slow partner does not slow the exchanges with others down', t => {
  const traffic = (exchange: number) => ({ bytesSent: 20_000, throughput: exchange % 4 === 3 ? 1 : 1000 })
  t.is(exchanges({ stepMs: 10, steps: 1000, traffic })[0]!.length, 500)
})

test('shards take turns, and each is due after 100 steps at any price', t => {
  const begun = exchanges({ stepMs: 10, steps: 1000, shards: 2, traffic: () => ({ processorMs: 1e9 }) })
  for (const steps of begun) t.true(steps.length >= 9 && steps.length <= 10, `${steps}`)
})

test('a peer that others ask more often than it can afford is overdrawn until time has paid', t => {
  let now = 0
  const clock = { now: () => now, date: () => now, sleep: async () => {}, turn: async () => {} }
  const pace = new ExchangeBudget({ clock }, { shards: 1 })
  const answer = () => pace.charge({ bytesSent: 5000, bytesReceived: 5000, throughput: 100 })
  for (let i = 0; i < 4; i++) answer()
  t.false(pace.isOverdrawn)
  answer()
  t.true(pace.isOverdrawn)
  now += 100
  t.false(pace.isOverdrawn)
})

test('exchanges follow twice as often while partners are unusually far away', t => {
  const traffic = () => ({ bytesSent: 10_000, bytesReceived: 10_000, throughput: 100 })
  const distance = (step: number) => (step > 500 && step <= 560 ? 1 : 0.1)
  const [begun] = exchanges({ stepMs: 10, steps: 1000, distance, traffic })
  const pauses = begun!.map((step, i) => step - (begun![i - 1] ?? 0))
  t.deepEqual(new Set(pauses.slice(1)), new Set([20, 10]))
  t.is(pauses.filter(pause => pause === 10).length, 6)
})
