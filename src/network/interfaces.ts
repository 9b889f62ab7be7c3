import { networkInterfaces } from 'node:os'

/** The IP addresses of this machine, by the name of their interface. */
export type Interfaces = Readonly<Record<string, readonly { address: string; internal: boolean }[] | undefined>>

/** Bridges to containers and virtual machines, which no other machine reaches. */
const BRIDGE =
  /^(docker|br-[0-9a-f]{12}|veth|virbr|lx[cd]br|incusbr|podman|cni|flannel|cali|cilium|kube|vboxnet|vmnet|bridge1\d\d|virtualbox|vmware)/i
const VPN = /^(u?tun|tap|wg|tailscale|zt|zerotier|nebula|ipsec|cscotun|gpd|nordlynx)|vpn|wireguard/i

export function ownInterfaces(): Interfaces {
  try {
    return networkInterfaces()
  } catch {
    return {} // some sandboxes do not tell
  }
}

/**
 * Ranks a local IP address, lower if more machines reach it: physical interfaces, then VPNs, then bridges; IPv4 before
 * IPv6.
 */
export function interfaceRank(ip: string, interfaces: Interfaces): number {
  const [name = ''] = Object.entries(interfaces).find(([, all]) => all?.some(({ address }) => address === ip)) ?? []
  return (BRIDGE.test(name) ? 4 : VPN.test(name) ? 2 : 0) + Number(ip.includes(':'))
}

/** The addresses for listening on all interfaces. On a host without IPv6, libp2p goes on with IPv4 alone. */
export function defaultListen(port: number): string[] {
  return [`/ip4/0.0.0.0/tcp/${port}`, `/ip6/::/tcp/${port}`]
}
