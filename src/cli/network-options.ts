import type { Command, Option } from 'commander'
import { defaultListen } from '../network/interfaces.ts'
import type { AdmissionOptions } from '../peer/connection/open-gate.ts'
import type { NetworkInit } from '../peer/connection/open-transport.ts'
import { addressOption } from './address-option.ts'
import { addAdmissionOptions } from './admission-options.ts'
import { peerName } from './arguments.ts'

/** Options of every command whose peer others can reach. */
export interface NetworkOptions extends AdmissionOptions {
  listen: string[]
  announce?: string[]
  bootstrap?: string[]
  mdns: boolean
  relay: boolean
}

export function addNetworkOptions(command: Command): Command {
  return addAdmissionOptions(command)
    .addOption(listenOption(0))
    .addOption(announceOption())
    .addOption(
      addressOption(
        '-b, --bootstrap <multiaddr...>',
        'Peers or bootstrap nodes to find other peers through; host:port or https://host is enough',
      ).env('MURMUR_BOOTSTRAP'),
    )
    .option('--no-mdns', 'Do not look for peers on the local network')
    .option('--no-relay', 'Neither accept connections through a relay, nor relay for other members')
}

/** Options of a peer that trains nothing. */
export interface PlaceOptions {
  directory?: string
  name?: string
}

export function addPlaceOptions(command: Command): Command {
  return command
    .option('-d, --directory <path>', 'Folder for identity and records (default: below runs/)')
    .option('--name <name>', "This peer's name, which others see (default: this host's name)", peerName)
}

export function listenOption(port: number): Option {
  const addresses = defaultListen(port)
  return addressOption('-l, --listen <multiaddr...>', 'Addresses to listen on; tcp/0 picks a free port')
    .env('MURMUR_LISTEN')
    .default(addresses, addresses.join(' '))
}

export function announceOption(): Option {
  return addressOption(
    '--announce <multiaddr...>',
    'Addresses to give other peers instead of those of --listen, for example behind port forwarding, or https://host behind a web server',
  ).env('MURMUR_ANNOUNCE')
}

export function networkInit({ listen, announce = [], bootstrap = [], mdns, relay }: NetworkOptions): NetworkInit {
  return { listen, announce, bootstrap, mdns, relay }
}
