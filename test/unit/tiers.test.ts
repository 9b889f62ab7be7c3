import test from 'ava'
import { readCosts } from '../suites/costs.ts'
import { filesByTier, quarterOf, tierOf } from '../suites/tiers.ts'
import { fileWith } from '../support/data-files.ts'

const costsOf = (seconds: Record<string, number>) => new Map(Object.entries(seconds))

for (const [file, seconds, source, tier] of [
  ['test/unit/a.test.ts', 0.1, '', 'quick'],
  ['test/unit/a.test.ts', undefined, '', 'quick'],
  ['test/unit/a.test.ts', 15, '', 'usual'],
  ['test/unit/a.test.ts', 500, '', 'long'],
  ['test/unit/a-webgpu.test.ts', 0.1, '', 'usual'],
  ['test/e2e/a.test.ts', undefined, '', 'usual'],
  ['test/simulation/a.test.ts', undefined, '', 'long'],
  ['test/e2e/a.test.ts', 500, '// Tier: quick, because it matters.', 'quick'],
  ['python/tests/test_a.py', 500, '"""A test."""\n\n# Tier: usual', 'usual'],
] as const)
  test(`${file} of ${seconds} s, ${source ? 'with' : 'without'} a mark, is ${tier}`, t => {
    t.is(tierOf(file, source, costsOf(seconds === undefined ? {} : { [file]: seconds })), tier)
  })

test('a misspelt tier is refused', t => {
  t.throws(() => tierOf('a.test.ts', '// Tier: slow', costsOf({})), { message: /a\.test\.ts.*got slow/ })
})

test("every CI run has the manual's commands, the stored runs and a real swarm", t => {
  const { quick, usual } = filesByTier()
  for (const name of ['docs/commands', 'e2e/stored-runs', 'e2e/swarm'])
    t.true([...quick, ...usual].includes(`test/${name}.test.ts`), name)
})

test('commits select quarters of equal cost, which together hold each long file once', t => {
  const seconds = { a: 90, b: 60, c: 50, d: 45, e: 45, f: 40, g: 30 }
  const quarters = ['f0', 'f5', 'fa', 'ff'].map(hash => quarterOf(Object.keys(seconds), costsOf(seconds), hash))
  t.deepEqual(quarters.map(String), ['a', 'b,g', 'c,f', 'd,e'])
})

test('the lines of a ledger add up for each file', t => {
  const ledger = fileWith('ledger.tsv', '# A comment\na\t1\nb\t2\na\t0.5\n')
  t.deepEqual(Object.fromEntries(readCosts(ledger)), { a: 1.5, b: 2 })
})
