/**
 * A program for a network namespace of its own, without a route out: gives it interfaces, starts real transports on their default
 * addresses, and prints what their invitations say and do.
 */
import { execFileSync } from 'node:child_process'
import os, { networkInterfaces } from 'node:os'
import { createBootstrapNode } from '../../src/network/libp2p/bootstrap-node.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../src/network/libp2p/transport.ts'
import { statusTopic } from '../../src/network/membership/membership.ts'
import type { Transport } from '../../src/network/transport.ts'
import { findRun } from '../../src/peer/connection/find-run.ts'
import { ownInvitations } from '../../src/peer/connection/own-invitations.ts'
import { serveRun } from '../../src/peer/connection/run-protocol.ts'
import { type Invitation, parseInvitation } from '../../src/run/access/invitation.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../src/run/specification/run-id.ts'
import { SYSTEM_PROGRAMS } from '../../src/tasks/chaos/own-network.ts'
import { until } from './until.ts'

if (Object.keys(networkInterfaces()).length > 0) throw new Error('Expected an empty network namespace')

const signal = new AbortController().signal
const specification = parseSpecification('')
const run = runId(specification)

function ip(...commands: string[]): void {
  execFileSync('ip', ['-batch', '-'], { input: commands.join('\n'), env: SYSTEM_PROGRAMS })
}

async function addInterface(name: string, address: string): Promise<void> {
  ip(
    `link add ${name} type veth peer name to-${name}`,
    `link set to-${name} up`,
    `link set ${name} up`,
    `address add ${address} dev ${name}`,
  )
  await until(async () => name in networkInterfaces())
}

async function started(init: Libp2pTransportInit): Promise<Transport> {
  const transport = await libp2pTransport({ relay: { client: true }, ...init })
  await transport.start()
  return transport
}

async function member(init: Libp2pTransportInit): Promise<{ transport: Transport; invitation: Invitation }> {
  const transport = await started(init)
  await serveRun(transport, canonicalSpecification(specification))
  await transport.subscribe(statusTopic(run), () => 'ignore')
  return { transport, invitation: parseInvitation((await ownInvitations(transport, { run }, signal))[0]!) }
}

/** Who gives the run to a newcomer that has the invitation alone. */
async function introducer(invitation: Invitation): Promise<string> {
  const transport = await started({ listen: [] })
  const found = await findRun(transport, invitation, signal)
  await transport.stop()
  return found.introducer
}

ip('link set lo up')
ip('address add 10.255.255.254/32 dev lo')
await addInterface('docker0', '172.17.0.1/16')
await addInterface('wg0', '10.8.0.2/24')
await addInterface('eth0', '3fff::11/64 nodad') // for documentation, but public to libp2p
const node = await createBootstrapNode()
await node.start()
const bootstrap = node.addresses().slice(0, 1)
const open = await member({ listen: ['/ip6/::/tcp/0'] })
await addInterface('wlan0', '192.168.1.2/24')
const home = await member({ listen: ['/ip4/0.0.0.0/tcp/0'] })
// Like peers behind NAT, these accept no connection.
const founder = await member({ listen: [], bootstrap })
const survivor = await member({ listen: [], bootstrap })
const direct = (await introducer(open.invitation)) === open.transport.id
const relayed = (await introducer(founder.invitation)) === founder.transport.id
await founder.transport.stop()
const afterFounder = (await introducer(founder.invitation)) === survivor.transport.id
await addInterface('wlan1', '192.168.7.2/24')
ip('route add default via 192.168.7.1')
const routed = await member({ listen: ['/ip4/0.0.0.0/tcp/4002'] })
const dialledItself = await routed.transport
  .dial(`/ip4/172.17.0.1/tcp/4002/p2p/${home.transport.id}`, signal)
  .catch(error => error.message)
const announced = routed.transport.addresses().map(address => address.split('/')[2])
const chosen = await started({ listen: ['/ip4/172.17.0.1/tcp/0', '/ip4/192.168.7.2/tcp/0'] })
const keepsChosen = chosen.addresses().some(address => address.startsWith('/ip4/172.17.0.1/'))
os.networkInterfaces = () => {
  throw new Error('uv_interface_addresses returned Unknown system error 97')
}
const hidden = await member({ listen: ['/ip4/0.0.0.0/tcp/0'], mdns: true })
const addresses = {
  routed: routed.invitation.address,
  hidden: hidden.invitation.address,
  node: bootstrap[0],
  open: open.invitation.address,
  home: home.invitation.address,
  founder: founder.invitation.address,
}
process.stdout.write(
  JSON.stringify({ addresses, announced, keepsChosen, dialledItself, joined: { direct, relayed, afterFounder } }),
  () => process.exit(0),
)
