import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { murmurInProcess, type RunningCommand } from '../support/murmur-in-process.ts'
import { runFolder } from '../support/run-folder.ts'

const PEER = ['--backend', 'cpu', '--threads', '1', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--linger', '1']
const INVITATION = /\/ip4\/[^'"]+#[^'"]+/

async function sitesOf(t: ExecutionContext) {
  const model = { layers: 1, width: 8, heads: 1, context: 8 }
  const { folder, yaml, text } = await runFolder(t, { sites: {}, steps: 400, model })
  const site = (name: string, ...args: string[]): RunningCommand => {
    const command = murmurInProcess(...args, '--name', name, '-d', join(folder, name), ...PEER)
    t.teardown(async () => void (await command.stop().catch(() => {}))) // the test has seen the error
    return command
  }
  return { folder, yaml, text, site }
}

test.serial('a founder with its own data trains nothing while only a keeper has joined', async t => {
  const { yaml, site } = await sitesOf(t)
  const founder = site('a', 'start', yaml, '--wait-timeout', '4s')
  const failed = t.throwsAsync(founder.ended, { code: 'TIMED_OUT', message: /nothing was trained.*--wait-for 1 / })
  site('keeper', 'join', await founder.printed(INVITATION), '--no-train')
  await founder.printed(/waiting for a second site with data; --wait-for 1/)
  await failed
  t.regex((await site('a', 'start', yaml, '--wait-for', '1').ended).stdout, /^400 of 400 steps/)
  t.regex((await site('a', 'start', yaml).ended).stdout, /already finished/)
})

test.serial('a run that lost a site saves its model, fails until that is allowed, and its export says so', async t => {
  const { folder, yaml, text, site } = await sitesOf(t)
  const lost = { code: 'SITE_MISSING', message: /is saved in .* may lack the data of b \(.*--allow-missing$/ }
  const founder = site('a', 'start', yaml)
  const failed = t.throwsAsync(founder.ended, lost)
  const joiner = site('b', 'join', await founder.printed(INVITATION), '--data', text, '--cpu-share', '20%', '--json')
  await joiner.printed(/"type":"step"/)
  await joiner.stop()
  await failed
  t.truthy(await founder.printed(/^missing from the model: b/m))
  await t.throwsAsync(site('a', 'start', yaml).ended, lost)
  await t.notThrowsAsync(site('a', 'start', yaml, '--allow-missing').ended)

  const { stderr } = await murmurInProcess('export', join(folder, 'a'), '--huggingface', join(folder, 'out')).ended
  t.regex(stderr, /This model may lack the data of b /)
  t.regex(await readFile(join(folder, 'out/README.md'), 'utf8'), /The run lost a site/)
})
