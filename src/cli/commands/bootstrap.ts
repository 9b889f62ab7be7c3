import { once } from 'node:events'
import { hostname } from 'node:os'
import { type Command, Option } from 'commander'
import { commandName } from '../../core/command-name.ts'
import { peerNameOf } from '../../core/mesh/peer-name.ts'
import type { BootstrapNode, BootstrapNodeInit } from '../../network/libp2p/bootstrap-node.ts'
import { type AdmissionOptions, openGate } from '../../peer/connection/open-gate.ts'
import { formatCount, shortPeer } from '../../tasks/format.ts'
import { integer } from '../options/arguments.ts'
import { addAdmissionOptions, announceOption, listenOption } from '../options/network-options.ts'
import { addWebOption, type WebOption } from '../options/server-options.ts'
import { noteReach } from '../results/reach-note.ts'
import { serveWeb } from '../sessions/side-servers.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

interface BootstrapOptions extends AdmissionOptions, WebOption {
  listen: string[]
  announce?: string[]
  identity: string
  reservations: number
  relayMib: number
}

export function addBootstrap(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'bootstrap',
    summary: 'Run an always-on node that introduces peers to each other',
    description:
      'The node serves any number of runs and trains nothing. It answers STUN, so that peers behind NAT connect directly, and relays for those that cannot.',
    examples: [
      ['murmur bootstrap', 'Listen on TCP and UDP port 4001 of all interfaces'],
      ['murmur bootstrap --listen /ip4/127.0.0.1/tcp/0', 'Listen on any free port, for this machine only'],
      ['murmur bootstrap --announce /dns4/murmur.example.org/tcp/4001', 'Run behind port forwarding'],
      ['murmur bootstrap --announce https://relay.example.org', 'Run behind nginx, Caddy or an ingress'],
    ],
  })
  command
    .addOption(listenOption(4001))
    .addOption(announceOption())
    .addOption(
      new Option('--identity <file>', 'Private key, which fixes the peer id; created if missing')
        .env('MURMUR_IDENTITY')
        .default('bootstrap.key'),
    )
    .addOption(
      new Option('--reservations <number>', 'Peers behind NAT to serve at once')
        .env('MURMUR_RESERVATIONS')
        .argParser(integer(1))
        .default(128),
    )
    .addOption(
      new Option('--relay-mib <number>', 'MiB that a relayed connection may carry')
        .env('MURMUR_RELAY_MIB')
        .argParser(integer(1, 2 ** 32))
        .default(4096),
    )

  addWebOption(addAdmissionOptions(command)).action(run(bootstrap))
}

async function bootstrap(context: CommandContext, options: BootstrapOptions): Promise<void> {
  const { output, interrupt, signal } = context
  const { listen, announce, identity, reservations, relayMib } = options
  const admission = await openGate(options, signal)
  await using resources = new AsyncDisposableStack()
  const page = await serveWeb(context, options, resources)
  const node = await createNode({
    ...{ listen, announce, identityPath: identity, admission },
    webSockets: page?.gate,
    relay: { reservations, bytes: relayMib * 2 ** 20 },
    onWarning: message => output.warn(message),
  })
  await node.start()
  try {
    const addresses = node.addresses()
    output.result({ peer: node.id, addresses }, () => addresses.join('\n'))
    output.line(`To use this node, start peers with: ${commandName()} start --bootstrap <address>`)
    noteReach(output, addresses[0], 'address')
    page?.admit({ invitation: { peer: node.id, name: peerNameOf(hostname()) } })
    node.watch(({ peer, connected }) => {
      const peers = node.connected().length
      // If the parent process has died, this write to stdout fails, which ends the node.
      output.event(
        { peer, connected, peers },
        `${shortPeer(peer)} ${connected ? 'connected' : 'disconnected'}, ${formatCount(peers)} in total`,
      )
    })
    interrupt.describeStop('closing connections')
    if (!signal.aborted) await once(signal, 'abort')
  } finally {
    await node.stop()
  }
}

async function createNode(init: BootstrapNodeInit): Promise<BootstrapNode> {
  const { createBootstrapNode } = await import('../../network/libp2p/bootstrap-node.ts')
  return await createBootstrapNode(init)
}
