import test from 'ava'
import { noteReach } from '../../../src/cli/results/reach-note.ts'
import { type Interfaces, interfaceRank, isHostOnly, outwardAddresses } from '../../../src/network/interfaces.ts'
import { reachOf } from '../../../src/network/reach.ts'
import { ownInvitations } from '../../../src/peer/connection/own-invitations.ts'

const machine = (addresses: Record<string, string>): Interfaces =>
  Object.fromEntries(
    Object.entries({ lo: '127.0.0.1 ::1', ...addresses }).map(([name, all]) => [
      name,
      all.split(' ').map(address => ({ address, internal: name === 'lo' })),
    ]),
  )

test('an address reaches the internet, a private network or this machine', t => {
  const hosts = {
    internet: 'ip4/198.51.100.1 ip4/172.32.0.1 ip4/100.128.0.1 ip6/3fff::1 dns4/example.org',
    network: 'ip4/10.8.0.2 ip4/172.17.0.1 ip4/192.168.1.2 ip4/100.101.1.1 ip6/fd7a::1 dns4/node7 dns/pi.local',
    machine: 'ip4/127.0.1.1 ip6/::1 dns4/localhost',
  }
  for (const [reach, all] of Object.entries(hosts)) {
    for (const host of all.split(' ')) t.is(reach, reachOf(`/${host}/tcp/1`), host)
  }
})

test('physical interfaces precede VPNs and container bridges, and IPv4 precedes IPv6', t => {
  const own = machine({ docker0: '172.17.0.1', wg0: '10.8.0.2', br0: 'fd00::2 192.168.1.2' })
  const best = ['192.168.1.2', 'fd00::2', '10.8.0.2', '172.17.0.1']
  t.deepEqual(
    best.toReversed().sort((a, b) => interfaceRank(a, own) - interfaceRank(b, own)),
    best,
  )
})

test("the default route's address comes first, and those of containers and the loopback interface lead nowhere", t => {
  const names = { lo: '127.0.0.1 10.255.255.254', docker0: '172.17.0.1', eth0: '10.1.0.2', eth1: '10.2.0.9 10.2.0.2' }
  const own = machine({ ...names, virbr0: '192.168.122.1' })
  t.deepEqual(outwardAddresses('10.2.0.2', own), ['10.2.0.2', '10.2.0.9', '10.1.0.2', '192.168.122.1', '172.17.0.1'])
  t.deepEqual(outwardAddresses('10.2.0.2', {}), ['10.2.0.2'])
  const hostOnly = (route?: string) =>
    ['10.255.255.254', '172.17.0.1', '192.168.122.1', '10.1.0.2'].filter(ip => isHostOnly(ip, own, route))
  t.deepEqual(hostOnly(), ['10.255.255.254', '172.17.0.1'])
  t.deepEqual(hostOnly('10.255.255.254'), ['172.17.0.1'], 'a host that routers reach by its loopback address')
})

test('the first invitation is the one that most others can use', async t => {
  const at = (ip: string, peer = 'me'): string => `/ip4/${ip}/tcp/1/p2p/${peer}`
  const through = (ip: string): string => `${at(ip, 'relay')}/p2p-circuit/p2p/me`
  const first = async (own: string, relayed: string[], invitedAt?: string): Promise<string | undefined> => {
    const transport = { addresses: () => [own], relayedAddresses: async () => relayed, connected: () => ['founder'] }
    return (await ownInvitations(transport, { run: 'run', invitedAt }, new AbortController().signal))[0]?.split(
      /[,#]/,
    )[0]
  }
  const [home, open, relay] = [at('192.168.1.2'), at('198.51.100.11'), through('198.51.100.1')]
  t.is(await first(home, [relay]), relay)
  t.is(await first(open, [relay]), relay, 'a public address may be behind a firewall')
  t.is(await first(open, [through('10.0.0.1')]), open)
  t.is(await first(home, [], at('198.51.100.12', 'founder')), at('198.51.100.12', 'founder'))
  t.is(await first(home, [], at('198.51.100.12', 'gone')), home)
  t.is(await first(home, [], at('192.168.1.3', 'founder')), home)
})

test("the first invitation names as many of a peer's addresses as fit", async t => {
  const own = ['10.1.0.2', '10.2.0.2', '10.3.0.2', '10.4.0.2', '10.5.0.2', '127.0.0.1'].map(
    ip => `/ip4/${ip}/tcp/1/p2p/me`,
  )
  const firstOf = async (addresses: string[]) => {
    const [first] = await ownInvitations(
      { addresses: () => addresses, connected: () => [] },
      { run: 'run' },
      new AbortController().signal,
    )
    return first!.match(/(?<=ip4\/)[\d.]+/g)
  }
  t.deepEqual(await firstOf(own), ['10.1.0.2', '10.2.0.2', '10.3.0.2', '10.4.0.2'])
  t.deepEqual(await firstOf(own.slice(-2)), ['10.5.0.2'])
})

test('users are told when an invitation cannot work from another network', t => {
  const said = (ip: string): string => {
    const lines: string[] = []
    noteReach({ line: line => lines.push(line), warn: line => lines.push(`warning: ${line}`) }, `/ip4/${ip}/tcp/1`)
    return lines.join()
  }
  t.regex(said('127.0.0.1'), /^warning: .*this machine only/)
  t.regex(said('192.168.1.2'), /^This .*private network only.*--bootstrap/)
  t.is(said('198.51.100.1'), '')
})
