import { MurmurError } from '../../core/errors.ts'
import { PEER_ID } from '../../core/peer-name.ts'
import { decodeTicket, encodeTicket, serialOf, type Ticket } from '../../network/access/ticket.ts'

/**
 * What a person passes on so that others can join a run: a peer's address and, behind `#`, the run's id. The id is optional
 * when typed by hand; it guarantees that the joiner gets that run and no other. Behind a dot follows the ticket of a private run.
 */
export interface Invitation {
  address: string
  run: string | undefined
  /** Undefined for a public run. */
  ticket?: Ticket
}

export function formatInvitation(address: string, run: string, ticket?: Ticket): string {
  return `${address}#${run}${ticket ? `.${encodeTicket(ticket)}` : ''}`
}

/**
 * What to revoke: a peer's id, an invitation's serial, or the invitation itself.
 * @throws MurmurError `USAGE`, `INVITATION_MALFORMED`
 */
export function parseRevocable(text: string): string {
  const { ticket } = isInvitation(text) ? parseInvitation(text) : {}
  if (ticket) return serialOf(ticket)
  if (/^[0-9a-f]{12}$/.test(text) || PEER_ID.test(text)) return text
  const message = `Expected a peer id, an invitation with a ticket or its serial, got ${JSON.stringify(text.slice(0, 300))}`
  throw new MurmurError({ code: 'USAGE', message })
}

/** Drops what mail, chats and cmd.exe add: line breaks, quote marks, invisible characters, a full stop, and the command around it. */
export function unwrapInvitation(text: string): string {
  return text
    .replaceAll(/[\s\p{Cf}\p{Quotation_Mark}`<>\\]/gu, '')
    .replace(/^(npx)?murmurjoin|(?<!#[0-9a-f]{32})[.,;]$/g, '')
}

/** Whether a text is to be read as an invitation, where a path may stand as well. */
export function isInvitation(text: string): boolean {
  return /^\/(ip[46]|dns(addr|[46])?)\//.test(unwrapInvitation(text))
}

/** @throws MurmurError `INVITATION_MALFORMED`. The address itself is checked when it is dialled. */
export function parseInvitation(text: string): Invitation {
  const [address = '', admission, ...rest] = unwrapInvitation(text).split('#')
  const [run, ticket, ...more] = admission?.split('.') ?? []
  const excess = rest.length + more.length > 0
  if (excess || !address.startsWith('/') || (run !== undefined && !/^[0-9a-f]{32}$/.test(run))) {
    throw new MurmurError({
      code: 'INVITATION_MALFORMED',
      message: `Expected an invitation such as /ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#<run id>.<ticket>, got ${JSON.stringify(text.slice(0, 300))}`,
      details: { invitation: text.slice(0, 300) },
    })
  }
  return { address, run, ...(run !== undefined && ticket !== undefined && { ticket: decodeTicket(ticket, run) }) }
}
