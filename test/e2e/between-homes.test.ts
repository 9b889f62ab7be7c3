import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import { exitCodeOf } from '../../src/cli/terminal/exit-codes.ts'
import type { MemberReport } from '../../src/tasks/doctor/examine-invitation.ts'
import { createHosts, type Hosts, withHosts } from '../support/hosts.ts'
import { type MurmurProcess, okWith, type SpawnInit, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** Real processes with their default network settings, on the hosts of hosts.sh. */

const WITHOUT_LIBRARY = `const { dlopen } = process
  process.dlopen = (...args) => {
    if (args[1].includes('datachannel')) throw new Error('No binary for this platform')
    return dlopen(...args)
  }`

interface Scene {
  hosts: Hosts
  /** @returns its addresses */
  bootstrap(): Promise<string[]>
  /** Idles until a second peer has come. */
  start(host: string, ...args: string[]): MurmurProcess
  enter(host: string, invitation: string): MurmurProcess
  doctor(host: string, invitation: string, init?: SpawnInit): MurmurProcess
}

async function openScene(t: ExecutionContext): Promise<Scene> {
  const { folder, yaml, text } = await runFolder(t, {
    model: { layers: 1, width: 128, heads: 2, context: 8 },
    averaging: { every: 1 },
    heartbeat: { interval: 1, timeout: 30 },
  })
  const hosts = await createHosts(t)
  const on = (host: string, args: string[], init?: SpawnInit): MurmurProcess =>
    spawnMurmur(t, args, { via: hosts.on(host), cwd: folder, ...init })
  const own = (host: string): string[] => ['--directory', join(folder, host), '--threads', '1', '--quiet']
  return {
    hosts,
    bootstrap: async () => (await on('boot', ['bootstrap']).object(() => true)).addresses as string[],
    start: (host, ...args) => on(host, ['start', yaml, '--wait-for', '2', ...own(host), ...args]),
    enter: (host, invitation) => on(host, ['join', invitation, '--data', text, ...own(host)]),
    doctor: (host, invitation, init) => on(host, ['doctor', invitation], init),
  }
}

async function memberOf(t: ExecutionContext, doctor: MurmurProcess): Promise<MemberReport> {
  const { code, err, last } = await doctor.ended
  t.is(code, 0, err)
  return last.member as MemberReport
}

withHosts('two homes exchange directly, and through the relay once UDP is blocked', async t => {
  const { hosts, bootstrap, start, enter } = await openScene(t)
  const a = start('a', '--bootstrap', (await bootstrap())[0]!)
  const { peer, invitations } = await a.listening()
  const b = enter('b', invitations[0]!)
  const relayedAfter = async (bytes: number): Promise<number> => {
    let exchanged = 0
    await b.event('exchange', ({ bytesSent, bytesReceived }) => {
      exchanged += bytesSent + bytesReceived
      return exchanged > bytes
    })
    return Number(await hosts.run('sent', 'boot'))
  }
  // On a busy machine, the first transfers may begin before the direct connection does.
  const before = await relayedAfter(4e6)
  const share = ((await relayedAfter(16e6)) - before) / 12e6
  t.log({ share })
  t.true(share < 0.05)

  await hosts.run('udp', 'b', 'blocked')
  await b.event('warning', ({ reason }) => reason === 'relayed')
  await b.event('exchange', okWith(peer, Date.now()))
  // A farewell travels as heartbeats do.
  b.kill('SIGINT')
  t.is((await b.ended).code, 0)
  t.like(await a.event('membership', ({ change }) => change !== 'joined'), { change: 'left' })
})

withHosts('doctor tells a direct path from the causes of a relayed one', async t => {
  const { hosts, bootstrap, start, doctor } = await openScene(t)
  const a = start('a', '--bootstrap', (await bootstrap())[0]!)
  const invitation = (await a.listening()).invitations[0]!
  const direct = await memberOf(t, doctor('b', invitation))
  t.is(direct.path, 'direct')
  t.true(direct.link!.bandwidth! > 0)

  await hosts.run('udp', 'b', 'symmetric')
  await hosts.run(
    'on',
    'u1',
    'nft',
    'table ip campus { chain out { type filter hook output priority 0; ip protocol udp drop; }; }',
  )
  const doctors = [
    doctor('b', invitation),
    doctor('u1', invitation),
    doctor('u2', invitation, { preload: WITHOUT_LIBRARY }),
  ]
  const members = await Promise.all(doctors.map(each => memberOf(t, each)))
  t.like(
    members,
    ['nat', 'stun', 'library'].map(obstacle => ({ path: 'relayed', obstacle })),
  )
})

withHosts('an IPv6-only and an IPv4-only host meet at a bootstrap node that has both', async t => {
  const { hosts, bootstrap, start, enter, doctor } = await openScene(t)
  for (const each of Object.entries({ boot: 'both', u1: '6', u2: '4', u3: '6' })) await hosts.run('ip', ...each)
  const [four, six] = await bootstrap()
  t.regex(`${four} ${six}`, /^\/ip4\/198\.51\.100\.1\/.* \/ip6\/3fff::1\//)
  const { peer, invitations } = await start('u1', '--bootstrap', six!).listening()
  const own = invitations.find(each => each.startsWith('/ip6/3fff::11/'))!
  t.like(await memberOf(t, doctor('u3', own)), { peer, path: 'direct' })
  // A cluster's proxy for downloads must not keep apart hosts that reach each other.
  t.like(await memberOf(t, doctor('u3', own, { env: { https_proxy: '[3fff::1]:3128' } })), { peer, path: 'direct' })

  const refused = doctor('u2', own)
  t.regex(
    JSON.stringify((await refused.object(each => 'findings' in each)).findings),
    /no route.*this machine has IPv6/,
  )
  t.is((await refused.ended).code, exitCodeOf('PEER_UNREACHABLE'))
  await enter('u2', invitations[0]!).event('exchange', okWith(peer))
})

withHosts('one stream on the direct channel survives ten cuts of the link, and a long stall', async t => {
  const { hosts, bootstrap } = await openScene(t)
  await hosts.run('rate', 'rb', '6', '6')
  const relay = (await bootstrap())[0]!
  const program = fileURLToPath(import.meta.resolve('../support/endless-transfer.ts'))
  const linesOf = (host: string, ...args: string[]): AsyncIterator<string> => {
    const [command, ...rest] = [...hosts.on(host), process.execPath, program, relay, ...args]
    const { stdout } = spawn(command!, rest, { stdio: ['ignore', 'pipe', 'ignore'] })
    return createInterface({ input: stdout })[Symbol.asyncIterator]()
  }
  const blocks = linesOf('b', (await linesOf('a').next()).value)
  const receive = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) t.regex((await blocks.next()).value ?? 'The transfer broke', /\/udp\/\d+\/webrtc\//)
  }
  for (let cut = 0; cut < 10; cut++) {
    await receive(2)
    await hosts.run('on', 'wan', 'sh', '-c', 'ip link set to-ra nomaster; sleep 0.5; ip link set to-ra master br0')
  }
  // A cut stalls the channel only now and then. This does for certain, and for longer than the keepalive allows.
  await hosts.run('udp', 'b', 'blocked')
  await sleep(8000)
  await hosts.run('udp', 'b', 'open')
  await receive(40)
})
