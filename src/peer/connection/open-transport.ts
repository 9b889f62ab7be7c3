import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { Registry } from 'prom-client'
import { discard } from '../../core/debug-log.ts'
import type { MurmurError } from '../../core/errors.ts'
import { isLocked } from '../../core/files/file-lock.ts'
import { followFile } from '../../core/files/follow-file.ts'
import { systemClock } from '../../core/time/clock.ts'
import { RunAccess } from '../../network/access/run-access.ts'
import type { Ticket } from '../../network/access/ticket.ts'
import type { AdmissionGate } from '../../network/admission.ts'
import { loadIdentity, peerIdOf, signAs } from '../../network/libp2p/identity.ts'
import { type Libp2pTransportInit, libp2pTransport } from '../../network/libp2p/transport.ts'
import type { WebSocketGate } from '../../network/libp2p/web-socket-gate.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { readRevocations, saveRevocations } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { addressesOfInvitations } from '../../run/migrations/addresses.ts'
import { memberTransport } from './member-transport.ts'

// Other sites look for a restarted site at its old address, so "any port" (port 0) means the last one used. This file
// stores the last addresses, and is only a hint.

const fileOf = ({ root }: RunPaths): string => join(root, 'addresses.txt')

/** Returns the listen addresses with each port 0 replaced by the directory's former port, if that is free. */
async function withFormerPorts(listen: readonly string[], paths: RunPaths): Promise<string[]> {
  // If nothing can be read, any port will do.
  const text = await readFile(fileOf(paths), 'utf8')
    .catch(() => addressesOfInvitations(paths))
    .catch(() => '')
  const former = [...text.matchAll(/^\/(ip[46])\/[^/]+\/tcp\/(\d{4,5})\/p2p\/\w+(?![\w/])/gm)]
  const addresses: string[] = []
  for (const address of listen) {
    const [, family, host] = /^\/(ip[46])\/([^/]+)\/tcp\/0$/.exec(address) ?? []
    const port = Number(former.findLast(match => match[1] === family)?.[2] ?? 0)
    const isAsked = [...listen, ...addresses].some(each => each.endsWith(`/tcp/${port}`))
    addresses.push(port > 0 && !isAsked && (await isFree(host!, port)) ? address.replace(/0$/, `${port}`) : address)
  }
  return addresses
}

/** Stores the peer's addresses, so that its next start can listen on the same ports. Never rejects. */
async function storePorts(paths: RunPaths, addresses: readonly string[]): Promise<void> {
  await writeFile(
    fileOf(paths),
    addresses.map(address => `${address}\n`),
  ).catch(() => {}) // the next start takes any port
}

async function isFree(host: string, port: number): Promise<boolean> {
  try {
    const server = createServer(socket => socket.destroy()).listen(port, host)
    await once(server, 'listening')
    await server[Symbol.asyncDispose]()
    return true
  } catch {
    return false
  }
}

/** How a peer finds others and is found. */
export interface NetworkInit {
  /** The multiaddrs to listen on. */
  listen: readonly string[]
  /** The multiaddrs to announce instead of those that the peer listens on. */
  announce: readonly string[]
  /** The multiaddrs of peers that introduce others. */
  bootstrap: readonly string[]
  /** Whether to find peers on the local network by multicast. */
  mdns: boolean
  /** Whether to use a relay where this peer cannot be dialled. */
  relay: boolean
  /** With this gate, the peer accepts browsers, and relays between them and peers that do not. @default accepts none */
  webSockets?: WebSocketGate
}

export interface TransportInit {
  /** The registry that gets libp2p's own metrics. */
  metrics?: Registry
  /** Decides which peers may connect, open streams and publish to this one. @default admits all */
  admission?: AdmissionGate
}

export interface OwnAccess {
  /** Returns this peer's ticket, given its id; undefined for a public run. */
  ticketOf(peer: PeerId): Ticket | undefined
  /** Called when this peer's access to the run is revoked. */
  onExcluded?(error: MurmurError): void
  /**
   * Called with the transport that lacks the run's guard, for protocols that judge peers by themselves and are open to
   * peers outside the run.
   */
  onStarted?(unguarded: Transport): Promise<void>
}

/**
 * Returns the path of the lock that `join --stay` holds while it waits for a round, since it then uses the directory's
 * identity and port.
 */
export const waitingLock = ({ root }: RunPaths): string => join(root, 'waiting.lock')

/**
 * How often, and how many times, to look at that lock. `join --stay` releases it within a second of seeing the
 * directory locked.
 */
const WAITING = { lookMs: 100, looks: 600 }

/** Waits until `join --stay` has given up the site's identity and port. Call it after locking the directory. */
export async function awaitRoom(paths: RunPaths): Promise<void> {
  for (let look = 0; look < WAITING.looks && (await isLocked(waitingLock(paths))); look++)
    await systemClock.sleep(WAITING.lookMs)
}

/**
 * Starts the libp2p transport of a run directory's peer, with the directory's identity, revocations and former ports.
 * Only members of the run reach its protocols and topics.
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
  await storePorts(paths, transport.addresses())
  return transport
}

/**
 * Starts a libp2p transport that belongs to no run, and checks no tickets.
 * @throws MurmurError see `libp2pTransport`
 */
export async function openUnguarded(init: Libp2pTransportInit, resources: AsyncDisposableStack): Promise<Transport> {
  const transport = await libp2pTransport(init)
  resources.defer(() => transport.stop())
  await transport.start()
  return transport
}

/** Starts an unguarded transport for a site between rounds, with the identity and ports that it has in a run. */
export async function openWaiting(
  paths: RunPaths,
  { relay, ...network }: NetworkInit,
  { admission, isMember }: TransportInit & Pick<Libp2pTransportInit, 'isMember'>,
  resources: AsyncDisposableStack,
): Promise<Transport> {
  const listen = await withFormerPorts(network.listen, paths)
  const own = { identityPath: paths.identity, ...network, listen, relay: { client: relay }, admission, isMember }
  const transport = await openUnguarded(own, resources)
  await storePorts(paths, transport.addresses())
  return transport
}

/** Returns the peer id of the directory's identity, or undefined if it has none yet. */
export async function ownPeerId({ identity }: RunPaths): Promise<string | undefined> {
  return existsSync(identity) ? peerIdOf(await loadIdentity(identity)) : undefined
}

/** Returns a function that signs with the key of the directory's identity. */
export function signerOf(paths: RunPaths): (data: Uint8Array) => Promise<Uint8Array> {
  return data => signAs(paths.identity, data)
}

/**
 * Opens a peer's access control, with the revocations in its run directory. Those that `murmur invite` adds count at
 * once, and those that other members know are stored.
 * @param onExcluded called when this peer itself is revoked
 * @param signal ends the watching of the file
 * @throws MurmurError `STORAGE_FAILED`
 */
async function openAccess(
  paths: RunPaths,
  onExcluded: (error: MurmurError) => void,
  signal: AbortSignal,
): Promise<RunAccess> {
  const access = new RunAccess(
    { clock: systemClock },
    {
      revocations: await readRevocations(paths),
      onExcluded,
      onRevocations: list => {
        saveRevocations(paths, list).catch(discard('saving revocations')) // other members still know
      },
    },
  )
  void followFile(systemClock, paths.revocations, async () => access.adopt(await readRevocations(paths)), signal)
  return access
}
