import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ggufFile } from '../support/gguf-file.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

test('peers adapt one base: a machine fetches it once, and then only adapters travel', async t => {
  const { folder, text, write } = await runFolder(t)
  const cacheOf = (machine: string) => ({ XDG_CACHE_HOME: join(folder, machine) })
  const modelsOf = (machine: string) =>
    readdirSync(join(folder, machine, 'murmuration', 'models')).filter(
      name => !['sources', 'conversions'].includes(name),
    )
  const base = ggufFile(tinyLlama())
  writeFileSync(join(folder, 'base.gguf'), base)
  const settings = {
    model: undefined,
    base: 'base.gguf',
    adapter: { rank: 2, context: 16 },
    evaluation: { every: 50 },
  }
  const yaml = await write('adapter.yaml', settings)

  const start = ['start', yaml, '--directory', 'first', ...NETWORK]
  const first = spawnMurmur(t, start, { cwd: folder, env: cacheOf('own') })
  const { peer, invitations } = await first.listening()
  const elsewhere = join(folder, 'elsewhere')
  mkdirSync(elsewhere)
  const joiners = ['b', 'c'].map(name => {
    const args = ['join', invitations[0]!, '--data', text, '--directory', name, ...NETWORK]
    return spawnMurmur(t, args, { cwd: elsewhere, env: cacheOf('other') })
  })
  for (const joiner of joiners) {
    const { bytesSent } = await joiner.event('exchange', ({ outcome }) => outcome === 'ok')
    // The first small updates may travel in float32.
    t.true(bytesSent < base.length / 5, `${bytesSent} bytes for a base of ${base.length}`)
  }
  await first.event('evaluation', ({ step }) => step > 0)
  t.deepEqual(modelsOf('other'), modelsOf('own'))
  for (const each of [...joiners, first]) each.kill('SIGINT')
  for (const each of [...joiners, first]) t.is((await each.ended).code, 0)
  const [before, after] = first.all('evaluation')
  t.true(after!.loss < before!.loss)
  t.true(first.all('exchange').some(({ partner }) => partner !== peer))

  // What was trained needs the base, wherever this machine keeps it.
  const written = async (machine: string) => {
    const args = ['generate', 'b', '--prompt', 'the ', '--tokens', '8', '--temperature', '0']
    return await spawnMurmur(t, args, { cwd: elsewhere, env: cacheOf(machine) }).ended
  }
  const { code, last } = await written('other')
  t.is(code, 0)
  t.true(String(last.text).length > 0)

  // One server answers with the base and with each adapter.
  const options = ['--adapter', 'b', '--port', '0']
  const server = spawnMurmur(t, ['serve', join(folder, 'base.gguf'), ...options], { cwd: elsewhere })
  const { url } = (await server.object(({ type }) => type === 'serving')) as { url: string }
  const { data } = (await (await fetch(new URL('/v1/models', url))).json()) as { data: { id: string }[] }
  t.is(data.length, 2)
  for (const { id } of data) {
    const body = JSON.stringify({ model: id, prompt: 'the ', max_tokens: 4 })
    const answer = await fetch(new URL('/v1/completions', url), { method: 'POST', body })
    t.like(await answer.json(), { model: id, usage: { completion_tokens: 4 } })
  }
  server.kill('SIGINT')
  t.is((await server.ended).code, 0)
  rmSync(join(folder, 'base.gguf'))
  t.like(await written('nowhere'), { code: 14 })
})
