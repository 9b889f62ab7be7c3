import test from 'ava'
import type { CellRecord, Tuning } from '../../../src/experiment/cell-record.ts'
import { chooseCandidate, tuningDoubts } from '../../../src/experiment/tuning.ts'

function tuned(rates: readonly unknown[], accuracies: readonly number[]): Tuning {
  const records = accuracies.map(accuracy => ({ status: 'finished', samples: [{ metrics: { accuracy } }] }))
  const changes = rates.map(RATE => ({ environment: { RATE, WIDTH: 8 } }))
  return chooseCandidate(changes, records as unknown as CellRecord[], { name: 'accuracy', better: 'higher' })
}

test('chooses by the measure, and never a candidate that diverged', t => {
  t.is(tuned([1, 2, 3], [Number.NaN, 0.5, 0.9]).chosen, 2)
})

test('doubts a choice at an edge that can be moved, and one that nothing decided', t => {
  const doubts = (...grid: Parameters<typeof tuned>): string => tuningDoubts(tuned(...grid)).join()
  t.is(doubts([2, 1, 3], [0.9, 0.5, 0.5]), '')
  t.is(doubts([0, 1], [0.9, 0.5]), '')
  t.is(doubts(['1e-3', '1e-2'], [0.9, 0.5]), 'environment.RATE=0.001 is the smallest value tried, so extend the grid')
  t.regex(doubts([1, 2], [0.5, 0.5]), /tied/)
  t.regex(doubts([1, 2], [Number.NaN, Number.NaN]), /no candidate finished/)
})
