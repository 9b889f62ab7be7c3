import { globSync } from 'node:fs'
import { basename } from 'node:path'
import test from 'ava'
import { read, root } from '../../../docs/pages.ts'

const sources = globSync('src/**/*.ts', { cwd: root })
  .map(path => ({ name: basename(path), text: read(path) }))
  .filter(({ name }) => name !== 'warnings.ts')

const namesIn = (path: string, pattern: RegExp): string[] =>
  Array.from(read(path).matchAll(pattern), ([, name]) => name!)
const reasons = namesIn('src/core/events/warnings.ts', /\| '(.+)'/g)

test('docs/reference/warnings.md gives a cause and a remedy for each reason, and for no other', t => {
  t.not(reasons.length, 0)
  t.deepEqual(namesIn('docs/reference/warnings.md', /^\| `(.+?)` \| .+ \| .+ \|$/gm), reasons)
})

test('each listed reason is in use', t => {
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
