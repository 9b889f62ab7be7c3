import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { faultSchedule } from '../../../../src/experiment/faults/fault-schedule.ts'

const schedule = (seed: number, minutes = 4) =>
  faultSchedule({ peers: 8, until: 60_000 * minutes, every: 2000 }, random(seed))

test('a seed determines the faults', t => {
  t.deepEqual(schedule(1), schedule(1))
  t.notDeepEqual(schedule(1), schedule(2))
})

test('every kind of fault comes in four minutes, one fault every two seconds', t => {
  for (const seed of [1, 2, 3]) {
    const faults = schedule(seed)
    t.is(faults.length, 120)
    t.is(new Set(faults.map(({ kind }) => kind)).size, 13)
    t.deepEqual(
      faults.map(({ at }) => at),
      Array.from({ length: 120 }, (_, i) => 2000 * (i + 1)),
    )
  }
})

test('links are cut between a peer and others, never all faults at one peer', t => {
  const faults = schedule(1, 10)
  for (const { kind, peer, others, lasts } of faults) {
    t.is(others.length > 0, kind === 'cut' || kind === 'deafen')
    t.false(others.includes(peer))
    t.true(lasts > 0)
  }
  t.is(new Set(faults.map(({ peer }) => peer)).size, 8)
})
