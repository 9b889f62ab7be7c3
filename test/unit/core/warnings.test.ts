import { globSync } from 'node:fs'
import { basename } from 'node:path'
import test from 'ava'
import { WARNINGS } from '../../../src/core/warnings.ts'
import { warningsPage } from '../../docs/api/warnings-page.ts'
import { read, root } from '../../docs/pages.ts'

const sources = globSync('src/**/*.ts', { cwd: root })
  .map(path => ({ name: basename(path), text: read(path) }))
  .filter(({ name }) => name !== 'warnings.ts')

test('docs/reference/warnings.md is up to date', t => {
  t.is(read('docs/reference/warnings.md'), warningsPage(), 'Regenerate it with: npm run docs:api')
})

test('each listed reason is in use', t => {
  const reasons = Object.values(WARNINGS).flatMap(Object.keys)
  t.deepEqual(
    reasons.filter(reason => !sources.some(({ text }) => text.includes(`'${reason}'`))),
    [],
  )
})

test('warnings are recorded through `warn`, which takes only listed reasons', t => {
  const recording = sources.filter(({ text }) => text.includes("type: 'warning'"))
  // The log notes its own gaps, and a user's transport may have reasons of its own.
  t.deepEqual(recording.map(({ name }) => name).sort(), ['event-log.ts', 'run-peer.ts', 'telemetry.ts'])
})
