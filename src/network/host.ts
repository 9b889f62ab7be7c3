import type { Channel } from './transport.ts'

const IPV4 = /^\d+\.\d+\.\d+\.\d+$/

/** Converts an IPv4-mapped address such as `::ffff:192.0.2.1`, which dual-stack sockets report, to plain IPv4. */
export function unmapped(address: string): string {
  const mapped = address.replace(/^::ffff:/, '')
  return IPV4.test(mapped) ? mapped : address
}

/**
 * The host that an IP address stands for. For IPv6 it is the first 64 bits, since one user has all addresses with that
 * prefix.
 */
export function hostOf(address: string): string {
  if (IPV4.test(unmapped(address))) return unmapped(address)
  const [start = [], end = []] = address.split('::').map(half => half.split(':').filter(Boolean))
  const omitted = Array<string>(Math.max(0, 8 - start.length - end.length)).fill('0') // others may send nonsense
  return [...start, ...omitted].slice(0, 4).join(':')
}

/**
 * The host that a channel leads to or comes from. Limits count by host, because new identities are free and hosts are
 * not.
 */
export function hostOfChannel({ address }: Pick<Channel, 'address'>): string {
  const [, kind = '', value = ''] = address.split('/')
  return kind.startsWith('ip') ? hostOf(value) : `${kind}/${value}`
}
