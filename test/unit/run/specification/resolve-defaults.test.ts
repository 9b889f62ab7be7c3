import test from 'ava'
import type { Facts } from '../../../../src/run/specification/default-rule.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { settingAt } from '../../../../src/run/specification/unset-keys.ts'

const begun = (yaml: string, start: Facts['start'] = {}): RunSpecification =>
  resolveDefaults(parseSpecification(yaml), { start })

const secondMomentOf = (run: RunSpecification): unknown => settingAt(run, 'averaging.secondMoment')

test('every copy of a specification gets the same run, and the original is left as it is', t => {
  const facts = { data: { hasSites: true }, start: { parameters: 1e8 } }
  for (const yaml of ['', 'averaging: {algorithm: fragments}', 'averaging: {algorithm: pairwise}']) {
    const run = parseSpecification(yaml)
    const id = runId(resolveDefaults(run, facts))
    for (const copy of [structuredClone(run), JSON.parse(JSON.stringify(run))])
      t.is(runId(resolveDefaults(copy, facts)), id)
    t.deepEqual(run, parseSpecification(yaml))
    t.is(runId(parseSpecification(JSON.stringify(run))), runId(run))
  }
})

test('a value that a program has changed is no default', t => {
  const run = parseSpecification('')
  const { averaging } = parseSpecification('averaging: {every: 3}')
  t.deepEqual(resolveDefaults({ ...run, averaging }, { start: { parameters: 1e8 } }).averaging, averaging)
})

test('only a new run gets fragments that follow the link', t => {
  const yaml = 'averaging: {algorithm: fragments}'
  const [run, stored] = [begun(yaml), parseSpecification(storedYaml(parseSpecification(yaml)))]
  t.like(run.averaging, { every: 'auto' })
  t.like(begun(storedYaml(stored)).averaging, { every: 5 })
  t.like(begun('averaging: {algorithm: fragments, every: 5}').averaging, { every: 5 })
})

const TIMED_PAIRWISE = 'time: 60\naveraging: {algorithm: pairwise}'

test('sites that keep in step and hold the whole model pool their second moment', t => {
  for (const more of ['', 'averaging: {algorithm: pairwise}', 'averaging: {algorithm: fragments}', TIMED_PAIRWISE])
    t.is(secondMomentOf(begun(`sites: {}\n${more}`)), 'pooled', more)
  t.is(secondMomentOf(begun('sites: {}\naveraging: {secondMoment: local}')), 'local')
  for (const more of ['stages: 2', 'model: {experts: 2}', 'optimizer: {kind: sgd}', 'averaging: {algorithm: sparta}'])
    t.is(secondMomentOf(begun(`sites: {}\n${more}`)), undefined, more)
  for (const yaml of ['', 'sites: {pace: free}']) t.is(secondMomentOf(begun(yaml)), undefined, yaml)
  t.is(secondMomentOf(begun('sites: {}', { parameters: 1e8 })), undefined)
})

test('a stored run without the pooled second moment stays so when a flag lengthens it', t => {
  const old = parseSpecification('sites: {}')
  const longer = parseSpecification(storedYaml(old), { overrides: [{ key: 'steps', value: '9', from: '--steps' }] })
  t.is(secondMomentOf(resolveDefaults(longer, { start: {} })), undefined)
})

test('LoRA on little data makes fewer steps', t => {
  const counted = (yaml: string, epochSteps: number): RunSpecification => {
    const { epochs: _, ...run } = parseSpecification(`base: m\nsites: {}\n${yaml}`)
    return resolveDefaults(run, { count: { epochs: 'auto', epochSteps } })
  }
  t.deepEqual(
    [2, 12, 20, 40, 1e4].map(epochSteps => counted('', epochSteps).steps),
    [50, 72, 100, 120, 2000],
  )
  t.is(counted('', 9).sites?.leastSteps, 54)
  t.is(counted('', 40).sites?.leastSteps, undefined)
  for (const yaml of ['adapter: {frozenA: true}', 'adapter: {virtualTokens: 4}'])
    t.is(counted(yaml, 9).steps, 100, yaml)
})
