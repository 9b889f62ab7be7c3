import test from 'ava'
import type { TrainerDescription } from '../../../../src/compute/trainer/trainer.ts'
import type { SiteScores } from '../../../../src/core/events/run-report.ts'
import { Disclosure, shareable } from '../../../../src/peer/disclosure/disclosure.ts'
import { roundedGuarantee } from '../../../../src/peer/disclosure/guarantee.ts'
import type { LoopNotes } from '../../../../src/peer/member/vitals.ts'

test('loss spikes stay at a site from the moment it turns private, although it shares its metrics', t => {
  const notes: LoopNotes = {}
  const site = new Disclosure({ trainer: { description: {} as TrainerDescription, notes } }, { shareMetrics: true })
  const told = () => site.vitals({ steps: 4, readings: [], concerns: ['spike', 'answers'] }).concerns
  t.deepEqual(told(), ['spike', 'answers'])
  notes.isPrivate = true
  t.deepEqual(told(), ['answers'])

  const incidents = (['spike', 'restart'] as const).map(kind => ({ kind, step: 3 }))
  const scores: SiteScores = {
    steps: 9,
    before: null,
    after: null,
    measuredLate: false,
    withheld: false,
    curve: [],
    incidents,
  }
  t.deepEqual(shareable(scores).incidents, incidents)
  t.deepEqual(shareable({ ...scores, privacy: { epsilon: 8, delta: 1e-5 } }).incidents, incidents.slice(1))
})

test('a stated guarantee is never stronger than the real one, and hides the number of examples', t => {
  t.deepEqual(roundedGuarantee(7.9912, 0.1 / 81), { epsilon: 8, delta: 0.002 })
  t.deepEqual(roundedGuarantee(1.25, 1e-5), { epsilon: 1.25, delta: 1e-5 })
  t.deepEqual(roundedGuarantee(0, 9.1e-5), { epsilon: 0, delta: 1e-4 })
})
