import test from 'ava'
import { displacedDefaultText } from '../../../../src/run/specification/implied-algorithm.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'

const runOf = (yaml: string, ...settings: string[]): RunSpecification =>
  parseSpecification(yaml, {
    overrides: settings
      .map(each => each.split('='))
      .map(([key, value]) => ({ key: key!, value: value!, from: '--set' })),
  })

const warningOf = async (run: RunSpecification, size = 1e8, isPrivate = false): Promise<string> =>
  (await displacedDefaultText(run, async () => ({ parameters: size }), { isPrivate })) ?? ''

const TIMEOUT = 'averaging: {timeout: 300}\n'
const SECURE = 'averaging: {secure: true}'

test('a key that displaces the better default is named, with the setting to add and the keys to remove', async t => {
  for (const run of [runOf(TIMEOUT), runOf('', 'averaging.timeout=300'), runOf('', 'averaging={timeout: 300}')]) {
    t.regex(
      await warningOf(run),
      /sets averaging\.timeout .*add averaging\.algorithm=sparse, and remove averaging\.timeout\./,
    )
    t.regex(await warningOf(run, 1, true), /add averaging\.algorithm=all-reduce\./)
  }
  for (const run of [runOf(SECURE), runOf('', 'averaging.secure=true')])
    t.regex(await warningOf(run, 1), /with local-sgd .*add --secure\./)
})

test('no warning is given where the algorithm is named, left open or the default anyway', async t => {
  t.is(await warningOf(runOf(TIMEOUT), 1), '')
  for (const run of [
    runOf(''),
    runOf(`${TIMEOUT}stages: 2`),
    runOf('averaging: {module: rule.ts}'),
    runOf('averaging: {algorithm: pairwise}', 'averaging.every=5'),
    runOf(storedYaml(runOf(TIMEOUT)), 'averaging.every=5'),
  ])
    t.is(await warningOf(run), '')
})

test('the advice for keeping the algorithm ends the warning, and keeps the run and its masks', async t => {
  for (const yaml of [TIMEOUT, SECURE]) {
    const advice = (await warningOf(runOf(yaml))).split('To keep')[1]!
    const kept = runOf(yaml, ...advice.match(/\S+=\S+/g)!)
    t.is(runId(kept), runId(runOf(yaml)))
    t.is(await warningOf(kept), '')
  }
})
