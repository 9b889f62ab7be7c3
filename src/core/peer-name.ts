import { MurmurError } from './errors.ts'

/** Letters, digits, `.`, `_`, `-`, and spaces between them: 64 characters at most. Received names are untrusted input. */
export const PEER_NAME = /^(?! )[\p{L}\p{N}._ -]{1,64}(?<! )$/u

/** A peer's name from its host's, without the domain. */
export function peerNameOf(host: string): string {
  const [first = ''] = host.split('.')
  const name = first.replaceAll(/[^\p{L}\p{N}_-]/gu, '-').slice(0, 64)
  return PEER_NAME.test(name) ? name : 'peer'
}

/** Others would refuse the statuses of a peer with another kind of name. @throws MurmurError `USAGE` */
export function requirePeerName(name: string): string {
  if (PEER_NAME.test(name)) return name
  const message = `Expected \`name\` to be one to 64 letters, digits, \`.\`, \`_\`, \`-\` or inner spaces, got ${JSON.stringify(name)}`
  throw new MurmurError({ code: 'USAGE', message })
}

/** An id as peers of the real mesh have it, in base 58. */
export const PEER_ID = /^[1-9A-HJ-NP-Za-km-z]{46,64}$/

/** What a peer is called wherever another has the same name, as sites on one machine do by default. */
export const distinctName = (name: string, peer: string): string => `${name}-${peer.slice(-6)}`
