import test from 'ava'
import { checkRun } from '../../../../src/experiment/specification/check-run.ts'
import { checkSpecification } from '../../../../src/run/specification/check.ts'
import type { Facts } from '../../../../src/run/specification/default-rule.ts'
import { EDITIONS, withEdition } from '../../../../src/run/specification/editions.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { settingAt, withoutChoices } from '../../../../src/run/specification/unset-keys.ts'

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
  t.regex(storedYaml(run), /^version: [6-9]/m)
  t.deepEqual(begun(yaml, { trained: [run] }), run)
  t.like(begun(yaml, { trained: [stored] }).averaging, { every: 5 })
  t.like(begun(storedYaml(stored)).averaging, { every: 5 })
  t.like(begun('averaging: {algorithm: fragments, every: 5}').averaging, { every: 5 })
})

test('a fixed period of fragments means whole shards, except in the runs of 0.8.0', t => {
  const yaml = 'averaging: {algorithm: fragments, every: 5}'
  const slicedOf = (run: RunSpecification): unknown =>
    settingAt(resolveDefaults(run, { start: {} }), 'averaging.sliced')
  const automatic = storedYaml(begun('averaging: {algorithm: fragments}'))
  t.regex(storedYaml(begun(yaml)), /sliced: false.*^version: 8/ms)
  t.notRegex(automatic, /sliced/)
  t.is(
    slicedOf(parseSpecification(automatic, { overrides: [{ key: 'averaging.every', value: '5', from: '--set' }] })),
    false,
  )
  t.is(slicedOf(parseSpecification('averaging: {algorithm: fragments, every: 5, sliced: true}')), true)
  t.is(slicedOf(withEdition(parseSpecification(yaml), EDITIONS.first)), undefined)
  t.is(slicedOf(parseSpecification(storedYaml(parseSpecification(yaml)))), undefined)
  t.like(checkRun({ averaging: { algorithm: 'fragments' } }, 2), {
    specification: { averaging: { every: 5, sliced: false } },
  })
})

test('sites that keep in step and hold the whole model pool their second moment', t => {
  for (const more of ['', 'averaging: {algorithm: pairwise}', 'averaging: {algorithm: fragments}', 'time: 60'])
    t.is(secondMomentOf(begun(`sites: {}\n${more}`)), 'pooled', more)
  t.is(secondMomentOf(begun('sites: {}\naveraging: {secondMoment: local}')), 'local')
  for (const more of ['stages: 2', 'model: {experts: 2}', 'optimizer: {kind: sgd}', 'averaging: {algorithm: sparta}'])
    t.is(secondMomentOf(begun(`sites: {}\n${more}`)), undefined, more)
  for (const yaml of ['', 'sites: {pace: free}']) t.is(secondMomentOf(begun(yaml)), undefined, yaml)
  t.is(secondMomentOf(begun('sites: {}', { parameters: 1e8 })), undefined)
})

test('a run that began without the pooled second moment stays so, but a false start binds nothing', t => {
  const [old, shared] = [parseSpecification('sites: {}'), parseSpecification('')]
  t.is(secondMomentOf(begun('sites: {}', { stored: [old] })), undefined)
  t.is(secondMomentOf(begun('sites: {}', { stored: [shared], trained: [shared] })), undefined)
  t.is(secondMomentOf(begun('sites: {}', { stored: [shared] })), 'pooled')
  t.is(secondMomentOf(begun('sites: {}', { stored: [begun('sites: {}')] })), 'pooled')
  const longer = parseSpecification(storedYaml(old), { overrides: [{ key: 'steps', value: '9', from: '--steps' }] })
  t.is(secondMomentOf(resolveDefaults(longer, { start: {} })), undefined)
})

test('LoRA on little data makes fewer steps, and earlier releases are asked to upgrade', t => {
  const counted = (yaml: string, epochSteps: number): RunSpecification => {
    const { epochs: _, ...run } = parseSpecification(`base: m\nsites: {}\n${yaml}`)
    return resolveDefaults(run, { count: { epochs: 'auto', epochSteps } })
  }
  t.deepEqual(
    [2, 12, 20, 40, 1e4].map(epochSteps => counted('', epochSteps).steps),
    [50, 72, 100, 120, 2000],
  )
  t.regex(storedYaml(counted('', 9)), /leastSteps: 54.*^version: 7/ms)
  t.is(counted('', 40).sites?.leastSteps, undefined)
  for (const yaml of ['adapter: {frozenA: true}', 'adapter: {virtualTokens: 4}'])
    t.is(counted(yaml, 9).steps, 100, yaml)
})

test("an experiment's file keeps the rate that it was written for", t => {
  const file = { model: { kind: 'mlp' }, data: { kind: 'images', images: 'a' }, steps: 100 }
  const former = parseSpecification(JSON.stringify({ ...file, optimizer: { learningRate: 0.004 } }))
  t.deepEqual(checkSpecification(file), { specification: withoutChoices(former) })
})
