import { MurmurError } from '../../core/errors.ts'
import { PEER_ID } from '../../core/mesh/peer-name.ts'
import { decodeTicket, encodeTicket, serialOf, type Ticket } from '../../network/access/ticket.ts'

/**
 * What a person passes on so that others can join a run. Its text is `<addresses>#<run id>.<ticket>`, with commas
 * between the addresses. Only a private run has a ticket. The id is optional when typed by hand; it guarantees that the
 * joiner gets that run and no other.
 */
export interface Invitation {
  address: string
  /** Further ways into the swarm, for when `address` does not answer. */
  alternates?: readonly string[]
  run: string | undefined
  /** The signed ticket that admits its holder; undefined for a public run. */
  ticket?: Ticket
}

/** The most addresses in one invitation. Each adds about 80 characters. */
export const MAX_ADDRESSES = 4

export function addressesOf({ address, alternates = [] }: Invitation): string[] {
  return [address, ...alternates]
}

/**
 * Returns one address of each peer, to stay connected to. libp2p dials the addresses of one peer in turn, so a blocked
 * one would delay the best.
 */
export function introducersOf(invitation: Invitation): string[] {
  const byPeer = Map.groupBy(addressesOf(invitation), address => address.split('/p2p/').at(-1))
  return Array.from(byPeer.values(), ([first]) => first!)
}

export function formatInvitation(address: string | readonly string[], run: string, ticket?: Ticket): string {
  return `${[address].flat().join(',')}#${run}${ticket ? `.${encodeTicket(ticket)}` : ''}`
}

/**
 * Returns the peer id or ticket serial that a user wants to revoke. The text may be either, or a whole invitation.
 * @throws MurmurError `USAGE`, `INVITATION_MALFORMED`
 */
export function parseRevocable(text: string): string {
  const { ticket } = isInvitation(text) ? parseInvitation(text) : {}
  if (ticket) return serialOf(ticket)
  if (/^[0-9a-f]{12}$/.test(text) || PEER_ID.test(text)) return text
  const message = `Expected a peer id, an invitation with a ticket or its serial, got ${JSON.stringify(text.slice(0, 300))}`
  throw new MurmurError({ code: 'USAGE', message })
}

/** Drops what mail, chats and cmd.exe add: line breaks, quoting, Markdown, invisible characters, punctuation, and the command around it. */
export function unwrapInvitation(text: string): string {
  return text
    .replaceAll(/```(bash|sh|shell|console|text)\b|&(gt|lt|quot|#39);/g, '')
    .replaceAll(/[\s\p{Cf}\p{Quotation_Mark}`<>\\|*()]/gu, '')
    .replace(/^[^#]{0,300}?murmur(-mesh|\.js)?join(?=\/)|(?<!#[0-9a-f]{32})[.,;!?]$/g, '')
    .replaceAll(/[\u2010\u2011]/g, '-')
    .replaceAll('\u2014', '--') // "smart" dashes: one ticket in 27 has two hyphens in a row
}

/** Whether a text is to be read as an invitation, where a path may stand as well. */
export function isInvitation(text: string): boolean {
  return /^\/(ip[46]|dns(addr|[46])?)\//.test(unwrapInvitation(text))
}

/**
 * Parses an invitation as a user pasted it. Its addresses are checked only when they are dialled.
 * @throws MurmurError `INVITATION_MALFORMED`
 */
export function parseInvitation(text: string): Invitation {
  const [list = '', admission, ...rest] = unwrapInvitation(text).split('#')
  const addresses = list.split(',')
  const [address = '', ...alternates] = addresses
  const [run, ticket, ...more] = admission?.split('.') ?? []
  const excess = rest.length + more.length > 0 || addresses.length > MAX_ADDRESSES
  // With neither a run id nor a peer id, nothing would say whether the right peer has answered.
  const isPinned = run === undefined ? !/\/(tcp\/\d+|wss?)$/.test(address) : /^[0-9a-f]{32}$/.test(run)
  if (excess || !isPinned || !addresses.every(each => each.startsWith('/'))) throw malformed(text)
  return {
    address,
    ...(alternates.length > 0 && { alternates }),
    run,
    ...(run !== undefined && ticket !== undefined && { ticket: decodeTicket(ticket, run) }),
  }
}

function malformed(text: string): MurmurError {
  const invitation = text.slice(0, 300).replace(/(#[^.]*\.).+/s, '$1<ticket>') // errors end up in logs
  return new MurmurError({
    code: 'INVITATION_MALFORMED',
    message: `Expected an invitation such as /ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#<run id>.<ticket>, got ${JSON.stringify(invitation)}`,
    details: { invitation },
  })
}
