import { join } from 'node:path'
import type { Registry } from 'prom-client'
import { systemClock } from '../../../core/clock.ts'
import type { MurmurError } from '../../../core/errors.ts'
import { isLocked } from '../../../core/file-lock.ts'
import type { Ticket } from '../../../network/access/ticket.ts'
import type { AdmissionGate } from '../../../network/admission.ts'
import { signAs } from '../../../network/libp2p/identity.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../../network/libp2p/transport.ts'
import type { WebSocketGate } from '../../../network/libp2p/web-socket-gate.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import type { RunPaths } from '../../../run/checkpoint/run-directory.ts'
import { openAccess } from '../joining/open-access.ts'
import { keepPorts, withFormerPorts } from './former-port.ts'
import { memberTransport } from './member-transport.ts'

/** How a peer finds others and is found. */
export interface NetworkInit {
  /** Multiaddrs to listen on. */
  listen: readonly string[]
  /** Multiaddrs to announce instead. */
  announce: readonly string[]
  /** Multiaddrs of peers that introduce others. */
  bootstrap: readonly string[]
  /** Finds peers on the local network by multicast. */
  mdns: boolean
  /** Uses a relay where this peer cannot be dialled. */
  relay: boolean
  /** Accepts browsers, and relays between them and peers that do not. @default accepts none */
  webSockets?: WebSocketGate
}

export interface TransportInit {
  /** Where libp2p's own metrics go. */
  metrics?: Registry
  /** Decides which peers may connect, open streams and publish to this one. @default admits all */
  admission?: AdmissionGate
}

export interface OwnAccess {
  /** The ticket for the peer that this is; undefined for a public run. */
  ticketOf(peer: PeerId): Ticket | undefined
  /** Called when the run revokes it. */
  onExcluded?(error: MurmurError): void
  /** For protocols that judge peers by themselves, and are open to those outside the run. */
  onStarted?(unguarded: Transport): Promise<void>
}

/** Held while an enrolled site waits for a round, under the directory's identity and on its port. */
export const waitingLock = ({ root }: RunPaths): string => join(root, 'waiting.lock')

/** It lets go within a second of seeing the directory locked. */
const WAITING = { lookMs: 100, looks: 600 }

/** Waits in a locked directory until `join --stay` has given up the site's identity and port. */
export async function awaitRoom(paths: RunPaths): Promise<void> {
  for (let look = 0; look < WAITING.looks && (await isLocked(waitingLock(paths))); look++)
    await systemClock.sleep(WAITING.lookMs)
}

/**
 * The real mesh, as a peer of a run sees it.
 * @throws MurmurError see `libp2pTransport` and `RunAccess.guard`
 */
export async function openTransport(
  paths: RunPaths,
  { ticketOf, onExcluded = () => {}, onStarted }: OwnAccess,
  { relay, ...network }: NetworkInit,
  { metrics, admission }: TransportInit,
  resources: AsyncDisposableStack,
): Promise<Transport> {
  const stopped = new AbortController()
  resources.defer(() => stopped.abort())
  const access = await openAccess(paths, onExcluded, stopped.signal)
  const own = { identityPath: paths.identity, ...network, relay: { client: relay }, metrics, admission }
  await awaitRoom(paths)
  const listen = await withFormerPorts(network.listen, paths)
  const transport = await memberTransport(access, ticketOf, { ...own, listen }, resources, onStarted)
  await keepPorts(paths, transport.addresses())
  return transport
}

/** The real mesh, started, outside any run. @throws MurmurError see `libp2pTransport` */
export async function openUnguarded(init: Libp2pTransportInit, resources: AsyncDisposableStack): Promise<Transport> {
  const transport = await libp2pTransport(init)
  resources.defer(() => transport.stop())
  await transport.start()
  return transport
}

/** The same as a directory's own peer, at the addresses that it has in a run. */
export async function openWaiting(
  paths: RunPaths,
  { relay, ...network }: NetworkInit,
  { admission, isMember }: TransportInit & Pick<Libp2pTransportInit, 'isMember'>,
  resources: AsyncDisposableStack,
): Promise<Transport> {
  const listen = await withFormerPorts(network.listen, paths)
  const own = { identityPath: paths.identity, ...network, listen, relay: { client: relay }, admission, isMember }
  const transport = await openUnguarded(own, resources)
  await keepPorts(paths, transport.addresses())
  return transport
}

/** Signs as this peer. */
export function signerOf(paths: RunPaths): (data: Uint8Array) => Promise<Uint8Array> {
  return data => signAs(paths.identity, data)
}
