import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { conflictsOf } from '../../src/core/combinations/conflicts.ts'
import { maySend } from '../../src/core/mesh/disclosure-categories.ts'
import { findProtocol, findTopic } from '../../src/core/mesh/protocols.ts'
import { allDeclarations } from '../support/declarations.ts'
import { openSource } from '../surface/source-facts.ts'
import { findIds, findMessages } from './find-messages.ts'
import { type Classified, FIELDS } from './messages.ts'
import { withWhatTravels } from './what-travels.ts'

const ROOT = join(import.meta.dirname, '../..')
const ADVICE = 'Give each name one category in test/disclosure/messages.ts'

const [program, source] = [openSource(ROOT), join(ROOT, 'src')]
const namesOf = (classified: Classified): string[] => Object.values(classified).flatMap(names => names.split(/\s+/))

function mismatch(found: string[], classified: string[]): string[] {
  return [
    ...found.filter(name => !classified.includes(name)).map(name => `unclassified: ${name}`),
    ...classified.filter(name => !found.includes(name)).map(name => `gone: ${name}`),
    ...classified.filter((name, i) => classified.indexOf(name) < i).map(name => `twice: ${name}`),
  ]
}

test('every field of every message has a category', t => {
  const found = [...findMessages(program, source)].flatMap(([file, names]) => [...names].map(name => `${file} ${name}`))
  const classified = Object.entries(FIELDS).flatMap(([file, fields]) => namesOf(fields).map(name => `${file} ${name}`))
  t.deepEqual(mismatch(found, classified), [], ADVICE)
})

test('every protocol and topic is declared, and so has a category', async t => {
  await allDeclarations()
  const ids = findIds(program, source)
  t.true(ids.length > 30)
  t.deepEqual(
    ids.filter(id => !findProtocol(id) && !findTopic(id)),
    [],
    'Use declareProtocol or declareTopic',
  )
})

test('a private site runs no feature that sends activations', t => {
  t.false(maySend('activations', { isPrivate: true, sharesMetrics: true }))
  for (const form of ['stages', 'slices', 'experts']) t.is(conflictsOf({ privacy: true, [form]: true }).length, 1, form)
})

test('"What travels" is up to date', t => {
  const page = readFileSync(join(ROOT, 'docs/reference/security.md'), 'utf8')
  t.is(page, withWhatTravels(page), 'Run: npm run docs:api')
})
