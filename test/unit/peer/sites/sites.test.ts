import test from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { siteReport } from '../../../../src/peer/member/site-report.ts'
import { stepsOfSites } from '../../../../src/peer/sites/epochs.ts'
import { trainerConfig } from '../../../../src/run/model/trainer-settings.ts'
import { settleRun } from '../../../../src/run/opening/settle-run.ts'
import { parseCanonical } from '../../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { trainsTogether } from '../../../../src/run/specification/sites.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { tinySpecification } from '../../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'

test('new runs on own data train together, and those on a shared corpus do not', async t => {
  const isPaced = async (yaml: string, ...data: string[]) =>
    trainsTogether(await settleRun(parseSpecification(yaml), data.length > 0 ? { data } : {}))
  t.true(await isPaced('', 'mine.txt'))
  t.true(await isPaced('data: {paths: mine.txt, partitions: 1}'))
  t.true(await isPaced('sites: {pace: together}'))
  t.false(await isPaced(''))
  t.false(await isPaced('', 'builtin:moby-dick'))
  t.false(await isPaced('data: {paths: corpus.txt, partitions: 4}', 'copy.txt'))
  t.false(await isPaced('sites: {pace: free}', 'mine.txt'))
  t.true(await isPaced('stages: 2', 'mine.txt'))
  t.false(await isPaced('stages: 2\ndata: {paths: corpus.txt}'))
  t.true(await isPaced('stages: 2\ndata: {paths: mine.txt, partitions: 1}'))
})

test('a run with sites or a time keeps its id when it is stored', t => {
  for (const yaml of ['', 'sites: {}', 'time: 1.5h']) {
    const run = parseSpecification(yaml)
    t.is(runId(parseCanonical(canonicalSpecification(run))), runId(run))
    t.is(runId(parseSpecification(storedYaml(run))), runId(run))
  }
  t.like(parseSpecification('time: 1.5h'), { time: 5400, steps: undefined })
})

test('claimed sizes lengthen a run only so far', t => {
  const run = parseSpecification('{steps: 20, batch: 4, sites: {epochs: 2}}')
  t.deepEqual(
    [
      [40, 8],
      [40, 200],
      [40, 1e12],
      [40, 1e12, 1e12],
    ].map(sizes => stepsOfSites(run, sizes)),
    [20, 100, 200, 2000],
  )
})

test('a report of a later version is read without its new fields', t => {
  const report = { version: 7, plan: { steps: 5, colour: 'red' }, progress: { done: 0.5 }, extra: [] }
  t.deepEqual(siteReport.parse(report), { version: 7, plan: { steps: 5 }, progress: { done: 0.5 } })
})

for (const kind of ['adamw', 'muon', 'sgd']) {
  test.serial(`${kind}: moments are bias-corrected, and mix by their shares`, async t => {
    const specification = tinySpecification(tinyTextFile(processFolder()), { optimizer: { kind }, gradientClip: 0 })
    const trainer = await buildTrainer(trainerConfig({ specification, partition: 0 }, { compute: { threads: 1 } }))
    t.teardown(() => trainer.close())
    const zeros = (length = trainer.layout.length) => ({
      first: trainer.allocate(length),
      second: trainer.allocate(length),
    })
    const [before, after] = [zeros(), zeros()]
    t.false(await trainer.readMoments!(0, before))
    let norm = 0
    await trainer.run(
      1,
      report => {
        norm = report.gradientNorm
      },
      new AbortController().signal,
    )
    await trainer.readMoments!(0, before)
    t.true(Math.abs(Math.hypot(...before.first) / norm - 1) < 1e-4)
    t.true(Math.abs(before.second.reduce((sum, value) => sum + value) / norm ** 2 - 1) < 1e-4)
    const { offset, length } = trainer.layout.shards[1]!
    await trainer.mixMoments!(offset, zeros(length), { first: 0.5, second: 0.75 })
    await trainer.readMoments!(0, after)
    t.true(after.first.every((value, i) => value === before.first[i]! * (i < offset ? 1 : 0.5)))
    t.true(after.second.every((value, i) => value === before.second[i]! * (i < offset ? 1 : 0.25)))
    const delta = zeros(length)
    await trainer.addMoments!(offset, { first: delta.first.fill(4), second: delta.second.fill(-100) })
    await trainer.readMoments!(0, before)
    t.true(before.first.every((value, i) => Math.abs(value - after.first[i]! - (i < offset ? 0 : 4)) < 1e-5))
    t.true(
      before.second.subarray(offset).every(value => value > 1.99),
      'the second moment bounds the step',
    )
  })
}
