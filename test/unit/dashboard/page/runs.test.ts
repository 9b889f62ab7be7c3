import test from 'ava'
import type { RunSummary } from '../../../../src/dashboard/api/runs.ts'
import { differingSettings } from '../../../../src/dashboard/page/runs/differing-settings.ts'
import { findsRun, stateWords } from '../../../../src/dashboard/page/runs/run-columns.ts'
import { formatRunsLink, parseRunsLink } from '../../../../src/dashboard/page/runs/runs-link.ts'

const run: RunSummary = {
  id: 'sweep/fast',
  run: 'ab'.repeat(16),
  name: 'prose',
  state: 'interrupted',
  from: 0,
  to: 1000,
  peers: 4,
  step: 419,
  totalSteps: 1000,
  done: 0.419,
  unit: 'token',
  tokens: 1,
  validationLoss: null,
  parent: null,
}

test('only the settings in which runs differ are shown', t => {
  const one = { name: 'one', batch: 8, optimizer: { kind: 'adamw', learningRate: 0.001 }, data: { paths: [] } }
  const other = { name: 'other', batch: 8, optimizer: { kind: 'sgd', learningRate: 0.001 }, data: { paths: ['a'] } }
  t.deepEqual(differingSettings([one, other, null]), [
    ['optimizer.kind', ['adamw', 'sgd', undefined]],
    ['data.paths', ['[]', '["a"]', undefined]],
  ])
  t.deepEqual(differingSettings([one, { ...one, gradientClip: 1 }]), [['gradientClip', [undefined, '1']]])
  t.deepEqual(differingSettings([one, one]), [])
})

test('the address carries the compared runs, and no more than there are colours', t => {
  const link = { compared: ['a/b', 'c & d'], filter: 'live' }
  t.deepEqual(parseRunsLink(formatRunsLink(link)), link)
  t.is(parseRunsLink(`#${'x'.repeat(9).replaceAll('x', 'compare=a&')}compare=b`).compared.length, 2)
  const many = formatRunsLink({ compared: Array.from({ length: 20 }, (_, i) => `${i}`), filter: '' })
  t.is(parseRunsLink(many).compared.length, 8)
})

test('a filter finds runs by all of its words', t => {
  for (const filter of ['', 'FAST', 'prose interr', 'abab']) t.true(findsRun(filter, run), filter)
  t.false(findsRun('fast live', run))
  t.is(stateWords(run), 'interrupted at 41%')
  t.is(stateWords({ ...run, state: 'live', done: 1 }), 'live, 100%')
})
