import test from 'ava'
import { ago, bytes, count, duration, loss, percent, quantity, stopwatch } from '../../../../src/browser/format.ts'
import { columns, matches } from '../../../../src/dashboard/page/lists/columns.ts'
import { sortRows } from '../../../../src/dashboard/page/lists/table-column.ts'
import { speeds, usualSpeed } from '../../../../src/dashboard/page/replay-speed.ts'
import { syntheticSwarm } from '../../../support/synthetic-swarm.ts'

const { peers } = syntheticSwarm({
  peers: 12,
  mode: 'live',
  from: 0,
  reach: 1,
  exchangesPerSecond: 1,
  lostAt: { 3: 0 },
}).state(60_000)

test('peers sort by any column, numbers in names as numbers, unknown values last either way', t => {
  const names = (by: string, descending: boolean) =>
    sortRows(peers, columns, { by, descending }).map(({ name }) => name)
  t.deepEqual(names('name', false).slice(0, 3), ['peer-1', 'peer-2', 'peer-3'])
  t.is(names('name', true)[0], 'peer-12')
  const some = peers.map((peer, i) => ({ ...peer, loss: i === 5 ? null : peer.loss }))
  for (const descending of [false, true]) {
    const losses = sortRows(some, columns, { by: 'loss', descending }).map(peer => peer.loss)
    t.is(losses.at(-1), null)
    const known = losses.slice(0, -1) as number[]
    t.deepEqual(
      known,
      known.toSorted((a, b) => (descending ? b - a : a - b)),
    )
  }
})

test('a search finds by name, id, backend and state', t => {
  const found = (search: string) => peers.filter(peer => matches(peer, search)).map(({ name }) => name)
  t.deepEqual(found('PEER-12'), ['peer-12'])
  t.deepEqual(found('Synthetic00003'), ['peer-4'])
  t.deepEqual(found('lost'), ['peer-4'])
  t.deepEqual(
    found(' javascript '),
    peers.filter(({ backend }) => backend === 'javascript').map(({ name }) => name),
  )
  t.deepEqual(found('nobody'), [])
})

test('a run of any length plays within a minute, and a long one in no less than half of it', t => {
  for (const seconds of [0, 1, 59, 60, 61, 156, 3600, 86_400, 40 * 86_400]) {
    const speed = usualSpeed(5000, 5000 + 1000 * seconds)
    t.true(seconds / speed <= 60 && (speed === 1 || seconds / speed > 30), `${seconds} s at ${speed}`)
    t.true(speeds(5000, 5000 + 1000 * seconds).includes(speed))
  }
  t.deepEqual(speeds(0, 1000), [0.25, 0.5, 1, 2, 4, 8])
  t.deepEqual([-5, 7900, 760_000, 10_930_000, 183_730_000].map(stopwatch), [
    '0:00',
    '0:07',
    '12:40',
    '3:02:10',
    '2 d 3:02:10',
  ])
})

test('numbers are short, and unknown values a dash', t => {
  t.deepEqual([950, 12_345, 4_560_000, null].map(count), ['950', '12.3k', '4.56M', '–'])
  t.deepEqual([12, 999.6, 80_000, 1.5e9, Number.NaN].map(bytes), ['12 B', '1.00 kB', '80.0 kB', '1.50 GB', '–'])
  t.deepEqual([7.25, 12, 1340, 65_000, 11_000_000].map(duration), [
    '7.3 ms',
    '12 ms',
    '1.3 s',
    '1 min 5 s',
    '3 h 3 min',
  ])
  t.deepEqual([0, 0.0001, 0.07, 0.107, 0.9].map(percent), ['0%', '0.1%', '7.0%', '11%', '90%'])
  t.deepEqual([0.984, 0.9996, 1, null].map(percent), ['98.4%', '99.9%', '100%', '–'])
  t.deepEqual([0, 0.00612, 0.0001, 78.123, 23_456].map(quantity), ['0', '0.00612', '1.0e-4', '78.1', '23.5k'])
  t.is(loss(2.56789), '2.5679')
  t.deepEqual(
    [0.9, 59.9, 119, 7200, 200_000].map(seconds => ago(0, 1000 * seconds)),
    ['now', '59 s ago', '1 min ago', '2 h ago', '2 d ago'],
  )
})
