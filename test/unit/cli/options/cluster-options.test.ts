import test from 'ava'
import { Command } from 'commander'
import { addNetworkOptions } from '../../../../src/cli/options/network-options.ts'
import { PeerHealth } from '../../../../src/cli/sessions/peer-health.ts'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { Probes } from '../../../../src/http/probes.ts'
import { openRunKey } from '../../../../src/run/access/run-key.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { loadSpecification } from '../../../../src/run/specification/load.ts'
import { invitationFromEnvironment, readSecret } from '../../../../src/tasks/secrets.ts'
import { fileWith, folderWith } from '../../../support/data-files.ts'

test('a secret comes from a variable or a file, however that was saved', t => {
  t.is(readSecret('KEY', {}), undefined)
  t.is(readSecret('KEY', { KEY: 'secret\n' }), 'secret')
  for (const content of ['secret', '\ufeffsecret\r\n', Buffer.from('\ufeffsecret\r\n', 'utf16le')]) {
    t.is(readSecret('KEY', { KEY_FILE: fileWith('key', content) }), 'secret')
  }
  t.is(invitationFromEnvironment({ MURMUR_INVITATION: '/a\n/b#1\n/c#1\n' }), '/a\n/b#1')
  for (const [env, message] of [
    [{ KEY: '' }, /empty/],
    [{ KEY_FILE: fileWith('key', '\n') }, /empty/],
    [{ KEY_FILE: `${folderWith({})}/missing` }, /KEY_FILE.*no such file/],
    [{ KEY: 'a', KEY_FILE: 'b' }, /both/],
  ] as const) {
    t.throws(() => readSecret('KEY', env), { code: 'USAGE', message })
  }
})

test('a shared run key is stored, and never replaces another', async t => {
  const paths = runPaths(folderWith({}))
  const seed = Buffer.alloc(32, 251)
  await t.throwsAsync(openRunKey(paths, 'password'), { code: 'USAGE', message: /openssl.*got 8 characters$/ })
  await openRunKey(paths, seed.toString('base64'))
  await t.throwsAsync(openRunKey(paths, Buffer.alloc(32).toString('base64')), { code: 'USAGE', message: /differs/ })
  t.deepEqual(Buffer.from((await openRunKey(paths)).seed), seed)
})

test('addresses come from flags or variables, as multiaddrs or host:port', t => {
  process.env.MURMUR_LISTEN = '127.0.0.1:1, [::1]:1'
  const parse = (...args: string[]): Record<string, unknown> =>
    addNetworkOptions(new Command()).parse(args, { from: 'user' }).opts()
  t.deepEqual(parse().listen, ['/ip4/127.0.0.1/tcp/1', '/ip6/::1/tcp/1'])
  t.deepEqual(parse('-l', '/ip6/::1/tcp/2').listen, ['/ip6/::1/tcp/2'])
  t.deepEqual(parse('-b', 'a:1', 'b:2', '-b', '').bootstrap, ['/dns/a/tcp/1', '/dns/b/tcp/2'])
})

test('probes follow a peer from its start through a stall to its stop', async t => {
  const stopping = new AbortController()
  const probes = new Probes({ port: 0 }, stopping.signal)
  const { url } = await probes.server.start()
  t.teardown(() => probes.server.stop())
  const probed = async (): Promise<unknown[]> => {
    const [live, ready] = await Promise.all([fetch(`${url}healthz`), fetch(`${url}readyz`)])
    return [((await live.json()) as { status: string }).status, live.status, ready.status]
  }
  t.deepEqual(await probed(), ['starting', 200, 503])
  let minutes = 0
  const peer = new PeerHealth({ now: () => minutes * 60_000 })
  probes.add(peer)
  peer.write({ type: 'state', state: 'fetching' })
  t.deepEqual(await probed(), ['fetching', 200, 503])
  peer.write({ type: 'state', state: 'training' })
  minutes += 2
  peer.write({ type: 'step' } as TelemetryEvent)
  minutes += 19
  t.deepEqual(await probed(), ['training', 200, 200])
  minutes += 2
  t.deepEqual(await probed(), ['stalled', 503, 503])
  stopping.abort()
  t.deepEqual(await probed(), ['stopping', 200, 503])
})

test('a parent counts on the command line, but not in a copied run.yaml', async t => {
  const parent = 'a'.repeat(32)
  const overrides = [{ key: 'parent', value: parent, from: '--set' }]
  t.is((await loadSpecification(undefined, { overrides })).specification.parent, parent)
  t.is((await loadSpecification(fileWith('run.yaml', `parent: ${parent}`))).specification.parent, undefined)
})
