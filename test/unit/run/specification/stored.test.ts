import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { stringify } from 'yaml'
import { changesBetween } from '../../../../src/core/settings/changes.ts'
import { parseCanonical } from '../../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'
import { validationSteps } from '../../../../src/run/specification/validation-steps.ts'

/** A user's file, and what a release made of it. */
interface Pinned {
  file: object
  id: string
  stored: object
}

const read = (path: string): string =>
  readFileSync(fileURLToPath(new URL(`../../../fixtures/stored/${path}`, import.meta.url)), 'utf8')
const pinned = (release: string): Pinned[] =>
  read(`${release}/specifications.jsonl`)
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))

const OLD_YAML = read('46fdce2/run/run.yaml')
const OLD_ID = '2fd4c14b0a6b887abcba6c35465c9a39'

for (const release of ['46fdce2', '54f69a79']) {
  test(`every kind of run stored by ${release} keeps its id and its text`, t => {
    for (const { id, stored } of pinned(release)) {
      const yaml = `# Run ${id}, with all defaults. Written by murmur: another specification is another run.\n${stringify(stored)}`
      const read = parseSpecification(yaml)
      t.deepEqual(JSON.parse(canonicalSpecification(read)), stored)
      t.is(runId({ ...read }), id)
      t.is(storedYaml(parseCanonical(JSON.stringify(stored))), yaml, 'as a joiner stores it')
    }
  })
}

test('runs of 46fdce2 go on with a plain, unmasked mean', t => {
  const added = pinned('46fdce2').flatMap(({ stored }) =>
    changesBetween(stored, parseCanonical(JSON.stringify(stored))),
  )
  t.deepEqual([...new Set(added.map(({ key, to }) => `${key}: ${to}`))].toSorted(), [
    'averaging.aggregation: mean',
    'averaging.secure: false',
    'averaging.sliced: true',
    'data.paths: own:documents',
    'evaluation.every: undefined',
  ])
})

test('stages and fragments of earlier releases keep the settings that they did not store', t => {
  t.like(parseSpecification(read('54f69a79/stages/run.yaml')), { activations: 'int8', staleness: 1 })
  t.like(parseSpecification(read('274e7199/stages-a/run.yaml')), { activations: 'float16', staleness: 0 })
  const { stored } = pinned('54f69a79').find(({ stored }) => JSON.stringify(stored).includes('"fragments"'))!
  t.like(parseCanonical(JSON.stringify(stored)).averaging, { sliced: true })
  const today = parseSpecification('averaging: {algorithm: fragments, every: 5}')
  t.deepEqual(parseSpecification(storedYaml(today)), withoutChoices(today))
})

test('an old run keeps the default steps between validations, which a new one can also set', t => {
  const stored = read('17cda4d4/answers-a/run.yaml')
  t.regex(stored, /evaluation:\n( {2}.*\n)* {2}every: 100\n/)
  t.deepEqual(validationSteps(parseSpecification(stored)), { every: 100, isFixed: false })
  const set = storedYaml(parseSpecification('evaluation: {every: 100}'))
  t.deepEqual(validationSteps(parseSpecification(set)), { every: 100, isFixed: true })
})

test('every new run has the newest version, and an altered copy of an old run is a new run', t => {
  t.regex(storedYaml(parseSpecification('')), /^version: 10$/m)
  const old = parseSpecification(OLD_YAML)
  t.like(JSON.parse(canonicalSpecification({ ...old, steps: 500 })), { version: 10, steps: 500 })
  t.is(runId(parseSpecification(OLD_YAML, { overrides: [{ key: 'steps', value: '400', from: '--steps' }] })), OLD_ID)
})

test('a stored file keeps its id with a byte order mark, CRLF and comments', t => {
  t.is(runId(parseSpecification(`\uFEFF${OLD_YAML.replaceAll('\n', '\r\n')}`)), OLD_ID)
  t.is(runId(parseSpecification(`# mine\n${OLD_YAML}`)), OLD_ID)
})

test("an override keeps the rest of a stored run's meaning; an edited copy gets today's defaults", t => {
  const longer = parseSpecification(OLD_YAML, { overrides: [{ key: 'steps', value: '500', from: '--steps' }] })
  t.deepEqual(changesBetween(parseSpecification(OLD_YAML), withoutChoices(longer)), [
    { key: 'steps', from: 400, to: 500 },
  ])
  t.like(parseSpecification(OLD_YAML.replace('steps: 400', 'steps: 500')).averaging, { aggregation: 'clipping' })
})

test('another value for a key that a stored run lacked makes another run', t => {
  const old = parseSpecification(OLD_YAML)
  t.not(runId({ ...old, averaging: parseSpecification('averaging: {every: 20}').averaging }), OLD_ID)
})
