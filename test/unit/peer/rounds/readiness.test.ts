import { join } from 'node:path'
import test from 'ava'
import { Readiness, type ReadinessInit } from '../../../../src/peer/rounds/readiness.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'
import { folderWith } from '../../../support/data-files.ts'
import { specificationOfRound } from '../../../support/finished-round.ts'

const specification = canonicalSpecification(specificationOfRound(2))
const round = { number: 2, run: '2'.repeat(32), specification, addresses: [], deadline: 0, minimum: 1, isOver: false }

function site(init: Partial<ReadinessInit> = {}) {
  const time = { ms: 0, now: () => time.ms }
  const paths = runPaths(folderWith({}))
  return { time, readiness: new Readiness(time, { paths, data: [join(paths.root, 'inbox')], onNews() {}, ...init }) }
}

test('a failed site says so and tries again, and is ready for the next announcement', async t => {
  const { time, readiness } = site()
  t.true(await readiness.assess(round, 3))
  const pause = readiness.ended(round, 'DATA_INVALID')!
  t.false(await readiness.assess(round, 3))
  t.deepEqual(readiness.state, { kind: 'failed', sequence: 3, code: 'DATA_INVALID' })
  time.ms += pause
  t.true(await readiness.assess(round, 3))
  t.is(readiness.ended(round, 'DATA_INVALID'), 2 * pause)
  t.true(await readiness.assess({ ...round, deadline: 1 }, 5))
  t.like(readiness.state, { kind: 'ready' })
})

test('a site that needs an answer says so, and waits for the next round instead of trying again', async t => {
  const { time, readiness } = site()
  t.is(readiness.ended(round, 'ANSWER_NEEDED'), undefined)
  time.ms += 86_400_000
  t.false(await readiness.assess(round, 3))
  t.like(readiness.state, { kind: 'failed', code: 'ANSWER_NEEDED' })
  t.true(await readiness.assess({ ...round, run: '3'.repeat(32) }, 4))
})

test('a site finds between rounds that its files are gone', async t => {
  const { readiness } = site()
  await readiness.assess({ ...round, isOver: true }, 4)
  t.like(readiness.state, { kind: 'failed', code: 'CORPUS_MISSING' })
})

test('a site that demands masks does not start its script for a round without them', async t => {
  const { readiness } = site({ secure: true, external: {} })
  t.false(await readiness.assess(round, 3))
  t.like(readiness.state, { kind: 'refusing', keys: ['averaging.secure'] })
})
