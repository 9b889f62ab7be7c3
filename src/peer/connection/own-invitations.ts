import type { Ticket } from '../../network/access/ticket.ts'
import { byReach, reachOf, relaysOf } from '../../network/reach.ts'
import type { Transport } from '../../network/transport.ts'
import { fromUrl, isHttps } from '../../network/url-address.ts'
import { formatInvitation, MAX_ADDRESSES } from '../../run/access/invitation.ts'

export interface OwnInvitationsInit {
  run: string
  /** The ticket that admits the invited. Undefined for a public run. */
  ticket?: Ticket | undefined
  /** The address by which this peer joined. It is passed on if it reaches further than any of its own. */
  invitedAt?: string | undefined
  /** Further addresses that lead to the swarm. */
  introducers?: readonly string[] | undefined
}

/**
 * Returns this peer's invitations: one for each address, first the one that most others can use. There are none if the
 * invitation that it came with is for it alone.
 *
 * A relay precedes a direct address of the same reach, which may be behind a firewall: joiners go on to a direct
 * connection where there is one. The first invitation also names the introducers, so that it works after this peer has
 * left, both IP versions, and this peer's other addresses as far as they fit.
 */
export async function ownInvitations(
  transport: Pick<Transport, 'addresses' | 'relayedAddresses' | 'connected'>,
  { run, ticket, invitedAt, introducers = [] }: OwnInvitationsInit,
  signal: AbortSignal,
): Promise<string[]> {
  if (ticket && !ticket.secret) return []
  const relayed = (await transport.relayedAddresses?.(signal)) ?? []
  const own = transport.addresses()
  const inviter = invitedAt && transport.connected().some(peer => invitedAt.endsWith(`/${peer}`)) ? [invitedAt] : []
  const [best] = [...relayed, ...own.slice(0, 1), ...inviter].toSorted(byReach)
  if (best === undefined) return []
  const direct = own.filter(address => relaysOf(address).length === 0 && !address.includes('/ws/'))
  const ofEachFamily = Array.from(
    Map.groupBy(direct, address => address.split('/')[1]).values(),
    ([address]) => address!,
  )
  const first = withAlternates(best, [
    ...[...relayed, ...own].filter(isHttps).slice(0, 1),
    ...introducers.slice(0, 2).map(fromUrl),
    ...ofEachFamily,
    ...direct,
  ])
  return [...new Set([first, ...own].map(address => formatInvitation(address, run, ticket)))]
}

/**
 * Returns the addresses of one invitation: `address` and the useful candidates. A relay that `address` goes through is
 * implied, and left out.
 */
export function withAlternates(address: string, candidates: readonly string[]): string[] {
  const isImplied = (each: string): boolean =>
    relaysOf(address).includes(each) || (isHttps(each) && address.startsWith(`${each}/p2p/`))
  const useful = candidates.filter(each => reachOf(each) !== 'machine' && !isImplied(each))
  return [...new Set([address, ...useful])].slice(0, MAX_ADDRESSES)
}
