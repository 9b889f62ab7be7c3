import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { stringify } from 'yaml'
import { changesBetween } from '../../../../src/core/settings/changes.ts'
import { parseCanonical } from '../../../../src/run/specification/canonical.ts'
import { isEarlierRun } from '../../../../src/run/specification/earlier-run.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'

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
  test(`every kind of run stored by ${release} keeps its id: a new key is optional, or in ADDED_KEYS`, t => {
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
  t.deepEqual(
    new Set(added.map(({ key, to }) => `${key}: ${to}`)),
    new Set(['averaging.aggregation: mean', 'averaging.secure: false']),
  )
})

test("users' files for 54f69a79 keep their ids", t => {
  for (const { file, stored } of pinned('54f69a79')) {
    t.deepEqual(JSON.parse(canonicalSpecification(parseSpecification(stringify(file)))), stored)
  }
  t.is(runId(parseSpecification(read('54f69a79/init.yaml'))), pinned('54f69a79')[0]!.id)
})

test("users' files for 46fdce2 are recognised as the origin of their runs, unless they were changed", t => {
  for (const { file, stored } of pinned('46fdce2')) {
    const run = parseCanonical(JSON.stringify(stored))
    t.true(isEarlierRun(file, run), JSON.stringify(file))
    t.false(isEarlierRun({ ...file, batch: 3 }, run))
  }
  const { stored } = pinned('46fdce2')[0]!
  const later = parseSpecification(stringify({ ...stored, averaging: { every: 20, aggregation: 'mean' } }))
  t.false(isEarlierRun(stored, later), 'who removes `aggregation: mean` wants the defence')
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
