import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, globSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import { changedFiles, nearestTests, testsImporting } from '../support/changed-tests.ts'
import { folderWith } from '../support/data-files.ts'
import { optional } from '../support/prerequisites.ts'

test('a change selects the tests that load it, directly or not', t => {
  const sources = {
    'leaf.ts': 'export class Leaf {}',
    'middle.ts': "export {\n  Leaf,\n} from './leaf.ts'",
    'indirect.test.ts': "import './middle.ts'",
    'lazy.test.ts': "await import('./leaf.ts')",
    'both.test.ts': "import type { Leaf } from './leaf.ts'\nawait import('./leaf.ts')",
    'types.test.ts': "import type { Leaf } from './leaf.ts'",
    'broken.test.ts': "import './deleted.ts'",
  }
  const root = folderWith(sources)
  const tests = Object.keys(sources).filter(name => name.endsWith('.test.ts'))
  const selected = (changed: string): string[] => testsImporting(root, tests, [changed])
  t.deepEqual(selected('leaf.ts'), ['indirect.test.ts', 'lazy.test.ts', 'both.test.ts'])
  t.deepEqual(selected('types.test.ts'), ['types.test.ts'])
  t.deepEqual(selected('deleted.ts'), ['broken.test.ts'])
  t.deepEqual(selected('README.md'), [])
})

test('the nearest tests are those of the same path, or else those of the nearest importers', t => {
  const sources = {
    'src/leaf.ts': '',
    'src/middle.ts': "import './leaf.ts'",
    'src/top.ts': "import './middle.ts'\nimport './bare.ts'",
    'src/bare.ts': '',
    'test/unit/middle.test.ts': "import '../../src/middle.ts'",
    'test/unit/top.test.ts': "import '../../src/top.ts'\nimport '../../src/middle.ts'",
  }
  const root = folderWith(sources)
  const [middle, top] = Object.keys(sources).filter(name => name.endsWith('.test.ts')) as [string, string]
  const selected = (...changed: string[]): string[] => nearestTests(root, [middle, top], changed)
  t.deepEqual(selected('src/middle.ts'), [middle])
  t.deepEqual(selected('src/leaf.ts'), [middle])
  t.deepEqual(selected('src/bare.ts', middle), [middle, top])
  t.deepEqual(selected('README.md'), [])
})

test('each folder of test/unit mirrors one of src, so that the test of a file can be found by its path', t => {
  const root = join(import.meta.dirname, '../..')
  const folders = new Set(globSync('*/**/*.test.ts', { cwd: join(root, 'test/unit') }).map(file => dirname(file)))
  const withoutSource = [...folders].filter(folder => !existsSync(join(root, 'src', folder)))
  t.deepEqual(withoutSource.sort(), ['installation', 'upgrades'])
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
