import { isIP } from 'node:net'
import { type Command, Option } from 'commander'
import { defaultListen } from '../../network/interfaces.ts'
import { fromUrl } from '../../network/url-address.ts'
import type { AdmissionOptions } from '../../peer/connection/open-gate.ts'
import type { NetworkInit } from '../../peer/connection/open-transport.ts'
import { address, peerName } from './arguments.ts'

const WHO = 'peer ids, IP addresses, networks such as 192.0.2.0/24, or @file with one per line'

/** Adds --allow and --deny, which decide which other peers this one accepts. */
export function addAdmissionOptions(command: Command): Command {
  return command
    .option('--allow <who...>', `Admit only these peers: ${WHO}`)
    .option('--deny <who...>', 'Never admit these peers; takes the same values as --allow')
}

/**
 * Returns an option for a list of multiaddrs, URLs or `host:port` pairs. Commas separate them too, so that one
 * environment variable can hold several.
 */
export function addressOption(flags: string, description: string): Option {
  const option = new Option(flags, description)
  return option.argParser((text, before: string[] | undefined) => {
    const added = text
      .split(/[\s,]+/)
      .filter(Boolean)
      .map(toMultiaddr)
    if (added.length === 0) return before ?? []
    return before === undefined || before === option.defaultValue ? added : [...before, ...added]
  })
}

/** Converts a URL or `host:port` to a multiaddr. Anything else is left for the transport to check. */
function toMultiaddr(text: string): string {
  if (!/^[^/]+:\d+$/.test(text)) return fromUrl(text)
  const { host = '', port } = address(text)
  return `/${isIP(host) ? `ip${isIP(host)}` : 'dns'}/${host}/tcp/${port}`
}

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
