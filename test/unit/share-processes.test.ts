import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import { shareProcesses } from '../support/sharing/share-processes.ts'
import { processFolder } from '../support/tiny-text.ts'

const repository = join(import.meta.dirname, '../..')

function project(sources: Record<string, string>): { root: string; files: string[] } {
  const root = processFolder()
  for (const [name, source] of Object.entries(sources)) {
    const path = join(root, 'test/unit', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, `import test from 'ava'\n${source}`)
  }
  const tests = Object.keys(sources).flatMap(name => (name.endsWith('.test.ts') ? `test/unit/${name}` : []))
  return { root, files: shareProcesses(root, tests) }
}

test('a file keeps its own process if it, or a helper, changes that process', t => {
  const { files } = project({
    'a/hook.test.ts': 'test.beforeEach(() => {})',
    'a/indirect.test.ts': "import './helper.ts'",
    'a/helper.ts': "process.env.TZ = 'UTC'",
    'a/plain.test.ts': "process.env.TZ === 'UTC'",
  })
  t.deepEqual(files, ['test/unit/a/hook.test.ts', 'test/unit/a/indirect.test.ts', 'test/__tests__/unit/a.js'])
})

test('a shared process reports every pass, failure and skip under the name of its file', t => {
  const { root, files } = project({
    'a/one.test.ts': "test('same', t => t.is(1, 1)); test.serial('first', async t => t.is(await 1, 2))",
    'a/sub/two.test.ts':
      "await new Promise(setImmediate); test('same', (t, n) => t.is(n, 2), 2); test.skip('no', t => {})",
  })
  cpSync(join(repository, 'test/support/sharing'), join(root, 'test/support/sharing'), { recursive: true })
  symlinkSync(join(repository, 'node_modules'), join(root, 'node_modules'), 'junction')
  const ava = { files, workerThreads: false, cache: false, timeout: '10m' }
  writeFileSync(join(root, 'package.json'), JSON.stringify({ type: 'module', ava }))
  const cli = join(repository, 'node_modules/ava/entrypoints/cli.mjs')
  const { status, stdout } = spawnSync(process.execPath, [cli, '--tap'], { cwd: root, encoding: 'utf8' })
  t.is(status, 1)
  t.deepEqual(
    Array.from(stdout.matchAll(/^(ok|not ok) \d+ - (.*)/gm), ([, result, title]) => `${result}: ${title}`).sort(),
    ['not ok: one › first', 'ok: one › same', 'ok: sub › two › no # SKIP', 'ok: sub › two › same'],
  )
})
