import { spawnSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { readCheckpoint } from '../../src/peer/checkpoint/checkpoint.ts'
import { createFirewall, publishHub } from './firewall.ts'
import { filesIn, MockHub, REPOSITORY } from './mock-hub.ts'
import { okWith, spawnMurmur } from './murmur-process.ts'
import { runFolder } from './run-folder.ts'
import { tinyModelFolder } from './tiny-model-folder.ts'
import { tinyText } from './tiny-text.ts'

/** The hospital of firewall.sh downloads a base and founds a run. A home behind NAT joins, and both must end with the same model. */
export async function trainThroughFirewall(t: ExecutionContext): Promise<void> {
  const { folder, yaml } = await runFolder(t, {
    ...{ model: undefined, base: REPOSITORY, adapter: { rank: 2, context: 16 }, steps: 300 },
    heartbeat: { interval: 1, timeout: 30 },
  })
  await writeFile(join(folder, 'home.txt'), tinyText(20_000).replaceAll('starlings', 'birds'))
  const hub = await MockHub.start(t, filesIn(await tinyModelFolder(t)))
  const { hosts, env, reloadFront } = await createFirewall(t, folder)
  const HF_ENDPOINT = await publishHub(t, folder, hub)
  const on = (host: 'a' | 'b', ...args: string[]) =>
    spawnMurmur(t, [...args, '-d', host, '--threads', '1', '--wait-for', '2', '--wait-timeout', '5m'], {
      via: hosts.on(host),
      cwd: folder,
      env: { ...hub.machine(), HF_ENDPOINT, ...env[host] },
    })
  const hospital = on('b', 'start', yaml, '--bootstrap', 'https://relay.example.org')
  const { peer, invitations } = await hospital.listening()
  t.regex(invitations[0]!, /^\/dns\/relay\.example\.org\/tcp\/443\/tls\/ws\/p2p\/\w+\/p2p-circuit\//)
  t.is(hub.downloads.length, 1)
  // The test hosts have no DNS.
  const invitation = invitations[0]!.replace('/dns/relay.example.org', '/ip4/198.51.100.1')
  const home = on('a', 'join', invitation, '--data', 'home.txt')
  await home.event('exchange', okWith(peer))
  await reloadFront()
  await home.event('exchange', okWith(peer, Date.now() + 500))

  const ends = await Promise.all([hospital.ended, home.ended])
  for (const { code, err } of ends) t.is(code, 0, err)
  const [a, b] = await Promise.all(['a', 'b'].map(host => readCheckpoint(join(folder, host, 'checkpoints'))))
  t.deepEqual(a!.state.parameters, b!.state.parameters)
  for (const site of [hospital, home]) t.true(site.latest('step')!.loss < site.all('step')[0]!.loss)
  t.notRegex(JSON.stringify([ends, invitations]), /s3cret/)
  t.is(spawnSync('grep', ['-r', 's3cret', 'a', 'b'], { cwd: folder }).status, 1, 'no record holds the password')
}
