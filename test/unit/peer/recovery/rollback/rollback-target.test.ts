import test from 'ava'
import { revocationsSchema, rollbackOf, rollbackTargetIn } from '../../../../../src/network/access/revocations.ts'
import { nearestTo, targetOf } from '../../../../../src/run/checkpoint/rollback-target.ts'

const kept = (step: number, done?: number, rollbacks = 0, model?: string) => ({
  step,
  progress: {
    sites: [],
    modelVersion: { rollbacks, done, position: step, sites: {} },
    ...(model && { scored: { model, presumed: {} } }),
  },
})

test('a site finds the ordered model by its hash, and otherwise by the share of the run', t => {
  const own = [kept(10, 0.1), kept(20, 0.2, 0, 'abcdef'), kept(50, 0.5), kept(40, 0.4, 1)]
  const found = (...ordered: Parameters<typeof kept>) => nearestTo(targetOf(kept(...ordered)), own)?.step
  t.deepEqual(
    [found(10, 0.1, 0, 'abcdef'), found(8, 0.4), found(50, 0.5, 1), found(50, 0.5, 2)],
    [20, 50, 40, undefined],
  )
  t.is(nearestTo(undefined, own), undefined)
})

test('the longest order fits into the list of revocations', t => {
  const [run, target] = ['0'.repeat(32), targetOf(kept(1e12, undefined, 999, 'abcdef'))]
  const list = revocationsSchema.parse({ revoked: [rollbackOf(run, 1000, target)], signature: '' })
  t.is(rollbackTargetIn(list, run), target)
})
