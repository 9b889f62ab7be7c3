import { globSync, readFileSync } from 'node:fs'
import test from 'ava'

const HISTORY = /deprecat|\b(releases?|murmur) \d\.\d+|\b(earlier|older|later|newer|former|other|current) releases?\b/i

test('only the migrations mention a release', t => {
  const files = globSync(['src/**/*.ts', 'python/src/**/*.py']).filter(path => !path.includes('migrations'))
  t.true(files.length > 1000)
  t.deepEqual(
    files.filter(path => HISTORY.test(readFileSync(path, 'utf8'))),
    [],
  )
})
