import { MurmurError } from '../errors.ts'

/**
 * A valid peer name: at most 64 letters, combining marks, digits, `.`, `_`, `-` and inner spaces. Received names are
 * untrusted input, so marks may neither begin a name nor pile up over the lines around it.
 */
export const PEER_NAME = /^(?![ \p{M}])(?!.*\p{M}{5})[\p{L}\p{M}\p{N}._ -]{1,64}(?<! )$/u

/** Derives a peer's name from a host name, without the domain. */
export function peerNameOf(host: string): string {
  const [first = ''] = host.split('.')
  const name = first.replaceAll(/[^\p{L}\p{M}\p{N}_-]/gu, '-').slice(0, 64)
  return PEER_NAME.test(name) ? name : 'peer'
}

/**
 * Checks a name against `PEER_NAME`, because others would refuse the statuses of a peer with an invalid one. @throws
 * MurmurError `USAGE`
 */
export function requirePeerName(name: string): string {
  if (PEER_NAME.test(name)) return name
  const message = `Expected \`name\` to be one to 64 letters, digits, \`.\`, \`_\`, \`-\` or inner spaces, got ${JSON.stringify(name)}`
  throw new MurmurError({ code: 'USAGE', message })
}

/** The form of a peer id on the real network, in base 58. */
export const PEER_ID = /^[1-9A-HJ-NP-Za-km-z]{46,64}$/

/** What a peer is called wherever another has the same name, as sites on one machine do by default. */
export const distinctName = (name: string, peer: string): string => `${name}-${peer.slice(-6)}`
