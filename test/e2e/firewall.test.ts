import { spawnSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { exitCodeOf } from '../../src/cli/terminal/exit-codes.ts'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import type { Finding } from '../../src/tasks/doctor/finding.ts'
import { createFirewall, publishHub, withFirewall } from '../support/firewall.ts'
import { filesIn, MockHub, REPOSITORY } from '../support/mock-hub.ts'
import { okWith, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'
import { tinyText } from '../support/tiny-text.ts'

/** `.ci/wheel` runs the first test again with the Python package's `murmur`. */
const program = process.env.MURMUR_TEST_WHEEL

withFirewall('a site behind an inspecting proxy fine-tunes with a home, through a front that is reloaded', async t => {
  const { folder, yaml } = await runFolder(t, {
    ...{ model: undefined, base: REPOSITORY, adapter: { rank: 2, context: 16 }, steps: 900 },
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
      program,
      env: { ...hub.machine(), HF_ENDPOINT, ...env[host] },
    })
  const hospital = on('b', 'start', yaml, '--set', 'data.partitions=1', '--bootstrap', 'https://relay.example.org')
  const { peer, invitations } = await hospital.listening()
  t.regex(invitations[0]!, /^\/dns\/relay\.example\.org\/tcp\/443\/tls\/ws\/p2p\/\w+\/p2p-circuit\//)
  t.is(hub.downloads.length, 1)
  // The test hosts have no DNS.
  const invitation = invitations[0]!.replace('/dns/relay.example.org', '/ip4/198.51.100.1')
  const home = on('a', 'join', invitation, '--data', 'home.txt')
  await home.event('exchange', okWith(peer))
  home.kill('SIGSTOP') // or a fast machine would finish first
  await reloadFront()
  await hospital.event('membership', ({ change }) => change === 'lost')
  home.kill('SIGCONT')
  await home.event('exchange', okWith(peer, Date.now()))

  const ends = await Promise.all([hospital.ended, home.ended])
  for (const { code, err } of ends) t.is(code, 0, err)
  const [a, b] = await Promise.all(['a', 'b'].map(host => readCheckpoint(join(folder, host, 'checkpoints'))))
  t.deepEqual(a!.state.parameters, b!.state.parameters)
  for (const site of [hospital, home]) t.true(site.latest('step')!.loss < site.all('step')[0]!.loss)
  t.notRegex(JSON.stringify([ends, invitations]), /s3cret/)
  t.is(spawnSync('grep', ['-r', 's3cret', 'a', 'b'], { cwd: folder }).status, 1, 'no record holds the password')
})

withFirewall('doctor names the step that failed, and so does a founder', async t => {
  const { folder, yaml } = await runFolder(t)
  const { hosts, env } = await createFirewall(t, folder)
  const site = (args: string[], changes: Record<string, string>) =>
    spawnMurmur(t, args, { via: hosts.on('b'), cwd: folder, env: { ...env.b, ...changes } })
  const cases: [step: string, host: string, changes: Record<string, string>][] = [
    ['proxy', 'relay.example.org:8443', {}],
    ['password', 'relay.example.org', { HTTPS_PROXY: 'nurse:s3cret@192.168.2.1:3128' }],
    ['certificate', 'relay.example.org', { SSL_CERT_FILE: env.a.SSL_CERT_FILE! }],
    ['upgrade', 'plain.example.org', {}],
    ['peer', 'down.example.org', {}],
  ]
  for (const [step, host, changes] of cases) {
    const doctor = site(['doctor', `https://${host}`], changes)
    const report = await doctor.object(each => 'findings' in each)
    t.is((report.findings as Finding[])[0]!.name, step, JSON.stringify(report))
    const ended = await doctor.ended
    t.is(ended.code, exitCodeOf('PEER_UNREACHABLE'))
    t.notRegex(JSON.stringify([report, ended]), /s3cret/)
  }
  t.regex(await readFile(join(folder, 'squid/access.log'), 'utf8'), /GET https:\/\/plain/, 'the proxy decrypts')
  const founder = site(['start', yaml, '--wait-for', '2', '-b', 'https://relay.example.org'], {
    HTTPS_PROXY: '192.168.2.1:3128',
  })
  const warning = await founder.event('warning', ({ message }) => message.includes('requires a password'))
  t.true(warning.time >= (await founder.event('peer')).time, 'a terminal shows no earlier events')
})
