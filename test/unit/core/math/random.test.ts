import test from 'ava'
import * as z from 'zod'
import { random, uuid } from '../../../../src/core/math/random.ts'

const draw = (seed: string | number, count: number) => {
  const stream = random(seed)
  return Array.from({ length: count }, () => stream.next())
}

test('a seed gives the same stream on every machine', t => {
  t.deepEqual(draw(0, 100), draw('0', 100))
  t.notDeepEqual(draw(0, 4), draw(1, 4))
  // Fixed values: another order would change the runs of all seeds.
  t.deepEqual(
    draw('murmuration', 3).map(value => Math.round(value * 2 ** 32)),
    [466937220, 3126912214, 4194891248],
  )
})

test('a fork depends only on the names, not on earlier draws, and does not advance the stream', t => {
  const fresh = random(3)
  const used = random(3)
  for (let i = 0; i < 10; i++) used.next()
  t.is(fresh.fork('a').next(), used.fork('a').next())
  t.not(fresh.fork('a').next(), fresh.fork('b').next())
  t.not(fresh.fork('a').fork('b').next(), fresh.fork('b').fork('a').next())
  t.is(fresh.next(), random(3).next())
})

test('a restored stream continues exactly', t => {
  const stream = random('save')
  stream.normal()
  const state = stream.save()
  const next = Array.from({ length: 5 }, () => stream.next())
  const other = random('another')
  other.restore(state)
  t.deepEqual(
    Array.from({ length: 5 }, () => other.next()),
    next,
  )
})

test('uniform numbers and integers fill their range evenly', t => {
  const stream = random('even')
  const n = 20_000
  let sum = 0
  const counts = new Array<number>(7).fill(0)
  for (let i = 0; i < n; i++) {
    const value = stream.next()
    t.true(value >= 0 && value < 1) || t.log(value)
    sum += value
    counts[stream.integer(7)]!++
  }
  // Five standard deviations of the mean, and of a bin's count.
  t.true(Math.abs(sum / n - 0.5) < 5 / Math.sqrt(12 * n))
  const deviation = Math.sqrt((n / 7) * (6 / 7))
  for (const count of counts) t.true(Math.abs(count - n / 7) < 5 * deviation, `${counts}`)
})

test('integers cover both ends of the largest range and are always whole', t => {
  const stream = random('ends')
  for (let i = 0; i < 1000; i++) t.is(stream.integer(1), 0)
  const most = 2 ** 32
  const values = Array.from({ length: 1000 }, () => stream.integer(most))
  t.true(values.every(value => Number.isInteger(value) && value >= 0 && value < most))
  t.true(Math.max(...values) > 0.98 * most && Math.min(...values) < 0.02 * most)
})

test('normal numbers have mean 0, variance 1 and no infinity', t => {
  const stream = random('normal')
  const n = 20_000
  const values = Array.from({ length: n }, () => stream.normal())
  const mean = values.reduce((sum, value) => sum + value, 0) / n
  const variance = values.reduce((sum, value) => sum + value * value, 0) / n
  t.true(values.every(Number.isFinite))
  t.true(Math.abs(mean) < 5 / Math.sqrt(n))
  t.true(Math.abs(variance - 1) < 5 * Math.sqrt(2 / n))
  const beyondTwo = values.filter(value => Math.abs(value) > 2).length / n
  t.true(Math.abs(beyondTwo - 0.0455) < 0.01)
})

test('a shuffle is an in-place permutation, and all permutations are equally likely', t => {
  const stream = random('shuffle')
  const items = [0, 1, 2]
  t.is(stream.shuffle(items), items)
  const n = 6000
  const counts = new Map<string, number>()
  for (let i = 0; i < n; i++) {
    const order = stream.shuffle([0, 1, 2]).join('')
    counts.set(order, (counts.get(order) ?? 0) + 1)
  }
  t.is(counts.size, 6)
  for (const count of counts.values()) t.true(Math.abs(count - n / 6) < 5 * Math.sqrt((n / 6) * (5 / 6)))
  t.deepEqual(stream.shuffle([]), [])
})

test('a stream determines UUIDs of version 4', t => {
  const [stream, again] = [random('ids'), random('ids')]
  const ids = Array.from({ length: 1000 }, () => uuid(stream))
  for (const id of ids) t.true(z.uuidv4().safeParse(id).success, id)
  t.is(new Set(ids).size, 1000)
  t.deepEqual(
    ids,
    ids.map(() => uuid(again)),
  )
})
