import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ggufFile } from '../support/gguf-file.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { sizes, tinyGpt2 } from '../support/tiny-gguf.ts'

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test('peers learn from a teacher together; the one that joins fetches its file', async t => {
  const { folder, text, write } = await runFolder(t)
  const cacheOf = (machine: string) => ({ XDG_CACHE_HOME: join(folder, machine) })
  const modelsOf = (machine: string) =>
    readdirSync(join(folder, machine, 'murmuration', 'models')).filter(
      name => !['sources', 'conversions'].includes(name),
    )
  const content = ggufFile(tinyGpt2())
  writeFileSync(join(folder, 'teacher.gguf'), content)
  const yaml = await write('distil.yaml', { teacher: 'teacher.gguf', model: { ...sizes, layers: 1 } })

  const start = ['start', yaml, '--directory', 'first', ...NETWORK]
  const first = spawnMurmur(t, start, { cwd: folder, env: cacheOf('a') })
  const { peer, invitations } = await first.listening()
  const elsewhere = join(folder, 'elsewhere')
  mkdirSync(elsewhere)
  const join2 = ['join', invitations[0]!, '--data', text, '--directory', 'second', ...NETWORK]
  const joiner = spawnMurmur(t, join2, { cwd: elsewhere, env: cacheOf('b') })
  await joiner.event('exchange', ({ partner, outcome }) => partner === peer && outcome === 'ok')
  t.is(modelsOf('a').length, 1)
  t.deepEqual(modelsOf('b'), modelsOf('a'))
  t.true(readFileSync(join(folder, 'b', 'murmuration', 'models', modelsOf('b')[0]!)).equals(content))
  for (const each of [joiner, first]) each.kill('SIGINT')
  for (const each of [joiner, first]) t.is((await each.ended).code, 0)

  // It goes on without the user's file, and what was trained needs no teacher.
  rmSync(join(folder, 'teacher.gguf'))
  const goOn = ['start', 'first/run.yaml', '--data', text, '--directory', 'first', ...NETWORK]
  const again = spawnMurmur(t, goOn, { cwd: folder, env: cacheOf('a') })
  await again.event('step')
  again.kill('SIGINT')
  t.is((await again.ended).code, 0)
  const { last } = await spawnMurmur(t, ['evaluate', 'first'], { cwd: folder, env: cacheOf('c') }).ended
  t.true(Number(last.validationLoss) > 0)
})
