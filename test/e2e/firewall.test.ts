import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Finding } from '../../src/cli/doctor/finding.ts'
import { exitCodeOf } from '../../src/cli/exit-codes.ts'
import { createFirewall, withFirewall } from '../support/firewall.ts'
import { trainThroughFirewall } from '../support/firewall-run.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

withFirewall('a site behind an inspecting proxy fine-tunes with a home, through a front that is reloaded', t =>
  trainThroughFirewall(t),
)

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
