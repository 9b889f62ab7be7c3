import type { Ticket } from '../../network/access/ticket.ts'
import { byReach } from '../../network/reach.ts'
import type { Transport } from '../../network/transport.ts'
import { formatInvitation } from './invitation.ts'

export interface OwnInvitationsInit {
  run: string
  /** Undefined for a public run. */
  ticket?: Ticket | undefined
  /** The address by which this peer joined. It is passed on if it reaches further than any of its own. */
  invitedAt?: string | undefined
}

/**
 * One for each address, first the one that most others can use; none if this peer's own invitation is for it alone. A relay precedes
 * a direct address of the same reach, which may be behind a firewall: joiners go on to a direct connection where there is one.
 */
export async function ownInvitations(
  transport: Pick<Transport, 'addresses' | 'relayedAddresses' | 'connected'>,
  { run, ticket, invitedAt }: OwnInvitationsInit,
  signal: AbortSignal,
): Promise<string[]> {
  if (ticket && !ticket.secret) return []
  const relayed = (await transport.relayedAddresses?.(signal)) ?? []
  const own = transport.addresses()
  const inviter = invitedAt && transport.connected().some(peer => invitedAt.endsWith(`/${peer}`)) ? [invitedAt] : []
  const best = [...relayed, ...own.slice(0, 1), ...inviter].toSorted(byReach).slice(0, 1)
  return [...new Set([...best, ...own])].map(address => formatInvitation(address, run, ticket))
}
