import type { RunAccess } from '../../network/access/run-access.ts'
import type { Ticket } from '../../network/access/ticket.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../network/libp2p/transport.ts'
import type { PeerId, Transport } from '../../network/transport.ts'

/**
 * Starts a libp2p transport for a member of a run: only other members reach its protocols and topics.
 * @param ticketOf returns this peer's ticket, given its id; undefined for a public run
 * @throws MurmurError see `libp2pTransport` and `RunAccess.guard`
 */
export async function memberTransport(
  access: RunAccess,
  ticketOf: (peer: PeerId) => Ticket | undefined,
  init: Omit<Libp2pTransportInit, 'isMember'>,
  resources: AsyncDisposableStack,
  onStarted?: (unguarded: Transport) => Promise<void>,
): Promise<Transport> {
  const transport = await libp2pTransport({ ...init, isMember: peer => access.admits(peer) })
  resources.defer(() => transport.stop())
  const guarded = await access.guard(transport, ticketOf(transport.id))
  await guarded.start()
  await onStarted?.(transport)
  return guarded
}
