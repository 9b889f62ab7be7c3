import os from 'node:os'

/** The IP addresses of this machine, by the name of their interface. */
export type Interfaces = Readonly<Record<string, readonly { address: string; internal: boolean }[] | undefined>>

/** Bridges to containers, which reach this machine by its other addresses too. */
const CONTAINERS = /^(docker|br-[0-9a-f]{12}|veth|lx[cd]br|incusbr|podman|cni|flannel|cali|cilium|kube)/i
/** Bridges to virtual machines, which may have no other way to this machine. */
const GUESTS = /^(vEthernet|virbr|vboxnet|vmnet|bridge1\d\d|virtualbox|vmware)/i
const VPN = /^(u?tun|tap|wg|tailscale|zt|zerotier|nebula|ipsec|cscotun|gpd|nordlynx)|vpn|wireguard/i

/** The kinds of local addresses, first those that most machines reach. */
const KINDS = ['default route', 'beside it', 'physical', 'vpn', 'guests', 'containers', 'loopback'] as const

export function ownInterfaces(): Interfaces {
  try {
    return os.networkInterfaces()
  } catch {
    return {} // some sandboxes do not tell
  }
}

/** @param route the address of the default route */
function kindOf(ip: string, interfaces: Interfaces, route: string | undefined): (typeof KINDS)[number] {
  if (ip === route) return 'default route'
  const [name = '', all = []] =
    Object.entries(interfaces).find(([, all]) => all?.some(each => each.address === ip)) ?? []
  // WSL 2 has its name server on the loopback interface, and servers have addresses there that several of them share.
  if (all.some(({ address, internal }) => address === ip && internal)) return 'loopback'
  if (all.some(({ address }) => address === route)) return 'beside it'
  if (GUESTS.test(name)) return 'guests'
  if (CONTAINERS.test(name)) return 'containers'
  return VPN.test(name) ? 'vpn' : 'physical'
}

/**
 * Ranks a local IP address, lower if more machines reach it: the default route's interface, other physical ones, VPNs,
 * bridges, and last the loopback interface; IPv4 before IPv6.
 * @param route the address of the default route
 */
export function interfaceRank(ip: string, interfaces: Interfaces, route?: string): number {
  return 2 * KINDS.indexOf(kindOf(ip, interfaces, route)) + Number(ip.includes(':'))
}

/** Whether an address means something else, or nothing, on other machines: it is a container bridge's, or on the loopback interface. */
export function isHostOnly(ip: string, interfaces: Interfaces, route?: string): boolean {
  const kind = kindOf(ip, interfaces, route)
  return kind === 'containers' || kind === 'loopback'
}

/** Returns the IPv4 addresses at which other machines may find this one, the likeliest first. */
export function outwardAddresses(route: string | undefined, interfaces: Interfaces = ownInterfaces()): string[] {
  const listed = Object.values(interfaces).flatMap(all => all ?? [])
  const own = listed
    .filter(({ address, internal }) => !internal && !address.includes(':'))
    .map(({ address }) => address)
  const rank = (ip: string): number => interfaceRank(ip, interfaces, route)
  return [...new Set([...(route ? [route] : []), ...own])].toSorted((a, b) => rank(a) - rank(b))
}

/**
 * Gives `os.networkInterfaces` an answer where it fails, as under systemd's `RestrictAddressFamilies` without
 * `AF_NETLINK`: loopback, and the address of the default route. libp2p and multicast-dns call it without a way to
 * replace it, and the latter where nothing can catch the error.
 */
export function standInForHiddenInterfaces(route: string | undefined): void {
  const entry = (address: string, internal: boolean): os.NetworkInterfaceInfo[] => [
    { address, internal, family: 'IPv4', netmask: '255.255.255.255', cidr: `${address}/32`, mac: '00:00:00:00:00:00' },
  ]
  try {
    os.networkInterfaces()
  } catch {
    os.networkInterfaces = () => ({ lo: entry('127.0.0.1', true), ...(route && { default: entry(route, false) }) })
  }
}

/** The addresses for listening on all interfaces. On a host without IPv6, libp2p goes on with IPv4 alone. */
export function defaultListen(port: number): string[] {
  return [`/ip4/0.0.0.0/tcp/${port}`, `/ip6/::/tcp/${port}`]
}
