import { execFileSync, spawnSync } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { changedFiles, testsImporting } from '../support/changed-tests.ts'
import { folderWith } from '../support/data-files.ts'
import { optional } from '../support/prerequisites.ts'

test('a change selects the tests that load it, directly or not', async t => {
  const sources = {
    'leaf.ts': 'export class Leaf {}',
    'middle.ts': "export * from './leaf.ts'",
    'indirect.test.ts': "import './middle.ts'",
    'lazy.test.ts': "await import('./leaf.ts')",
    'both.test.ts': "import type { Leaf } from './leaf.ts'\nawait import('./leaf.ts')",
    'types.test.ts': "import type { Leaf } from './leaf.ts'",
    'broken.test.ts': "import './deleted.ts'",
  }
  const root = folderWith(sources)
  const tests = Object.keys(sources).filter(name => name.endsWith('.test.ts'))
  const selected = (changed: string): Promise<string[]> => testsImporting(root, tests, [changed])
  t.deepEqual(await selected('leaf.ts'), ['indirect.test.ts', 'lazy.test.ts', 'both.test.ts'])
  t.deepEqual(await selected('types.test.ts'), ['types.test.ts'])
  t.deepEqual(await selected('deleted.ts'), ['broken.test.ts'])
  t.deepEqual(await selected('README.md'), [])
})

const withGit = optional(spawnSync('git', ['--version']).status === 0 ? undefined : 'Git is not installed')

withGit('edited, renamed and new files are changes, and ignored ones are not', t => {
  const root = folderWith({ '.gitignore': 'ignored', same: 'a', edited: 'b', old: 'c' })
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim()
  git('init', '--quiet')
  git('add', '.')
  const revision = git('write-tree')
  renameSync(join(root, 'old'), join(root, 'renamed'))
  git('add', '.')
  for (const name of ['edited', 'new', 'ignored']) writeFileSync(join(root, name), 'other')
  t.deepEqual(changedFiles(root, revision).sort(), ['edited', 'new', 'old', 'renamed'])
})
