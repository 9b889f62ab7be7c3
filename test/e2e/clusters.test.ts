import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import test from 'ava'
import { readKnownMembers } from '../../src/peer/connection/known-members.ts'
import { invite } from '../../src/peer/rounds/invite.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { fileWith } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { createHosts, withHosts } from '../support/hosts.ts'
import { type MurmurProcess, okWith, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'
import { until } from '../support/until.ts'

const U1 = '198.51.100.11:4001'

withHosts('one command on all nodes gives one swarm, though the node that it names starts last', async t => {
  const { folder, yaml } = await runFolder(t)
  const hosts = await createHosts(t)
  const env = { MURMUR_RUN_KEY: randomBytes(32).toString('base64'), MURMUR_LISTEN: '0.0.0.0:4001' }
  const command = ['start', yaml, '--bootstrap', U1, '--no-mdns', '--wait-for', '3', '--wait-timeout', '10m']
  // Each has its own host name, and all share the working directory.
  const start = (host: string): MurmurProcess => {
    const via = [...hosts.on(host), 'unshare', '--uts', 'sh', '-c', 'hostname "$0" && exec "$@"', host]
    return spawnMurmur(t, command, { via, env, cwd: folder })
  }
  const [second, third] = [start('u2'), start('u3')]
  const [{ peer }] = await Promise.all([second.listening(), third.listening()])
  const first = start('u1')
  for (const other of [first, third]) t.truthy(await other.event('exchange', okWith(peer)))
  first.kill('SIGTERM')
  const { err } = await first.ended
  t.regex(err, /The invitation is in .*tiny-u1.invitations.txt/)
  t.notRegex(err, /#[0-9a-f]{32}/)
})

withHosts('an invitation works before its founder starts, and after it has left', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const hosts = await createHosts(t)
  const on = (host: string, args: string[], env: Record<string, string> = {}): MurmurProcess =>
    spawnMurmur(t, [...args, '--directory', join(folder, host)], { via: hosts.on(host), env })
  const enter = (host: string, invitation: unknown, ...args: string[]): MurmurProcess =>
    on(host, ['join', '--data', text, '--wait-timeout', '10m', ...args], {
      MURMUR_INVITATION_FILE: fileWith('invitation', `${invitation}\n`),
    })
  const joins = (peer: MurmurProcess, other: string): Promise<unknown> =>
    peer.event('membership', event => event.change === 'joined' && event.peer === other)

  const { invitation: early } = (await on('u1', ['invite', yaml, '--seed', '7', '--address', U1]).ended).last
  for (const host of ['u2', 'u3']) await hosts.run('on', host, 'ip', 'route', 'add', '224.0.0.0/4', 'dev', 'eth0')
  const member = enter('u2', early)
  const founder = on('u1', ['start', yaml, '--seed', '7', '--listen', U1, '--no-mdns', '--wait-for', '2'])
  const { peer } = await member.listening()
  await member.event('exchange', ({ outcome }) => outcome === 'ok')
  await until(async () => (await readKnownMembers(runPaths(join(folder, 'u1')))).length > 0)
  founder.kill('SIGTERM')
  t.is((await founder.ended).code, 0)

  const { invitation: late } = await invite(join(folder, 'u1'), {})
  t.true(late.includes(peer), 'a later invitation names members')
  const [byAddress, byMulticast] = [enter('boot', late, '--no-mdns'), enter('u3', early)]
  await Promise.all([joins(byAddress, peer), joins(byMulticast, peer)])
  byMulticast.kill('SIGTERM')
  await byMulticast.ended
  t.truthy(await joins(enter('u3', early, '--no-mdns'), peer), 'a restart finds the members of the last session')
})

test.serial('both probes of serve fail when its decoder has died', async t => {
  const preload = `process.on('worker', worker => process.once('SIGUSR2', () => worker.terminate()))`
  const model = fileWith('tiny.gguf', ggufFile(tinyLlama()))
  const server = spawnMurmur(t, ['serve', model, '--port', '0', '--health', '0'], { preload })
  const { url } = await server.object(({ type }) => type === 'probes')
  const probed = (): Promise<number[]> =>
    Promise.all(['healthz', 'readyz'].map(async path => (await fetch(`${url}${path}`)).status))
  await server.object(({ type }) => type === 'serving')
  t.deepEqual(await probed(), [200, 200])
  server.kill('SIGUSR2')
  await until(async () => (await probed()).includes(503))
  t.deepEqual(await probed(), [503, 503])
})
