import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { isErrorCode, MurmurError, usage } from '../core/errors.ts'
import { silentTelemetry, type Telemetry, warn } from '../core/events/telemetry.ts'
import { random } from '../core/math/random.ts'
import { peerNameOf } from '../core/mesh/peer-name.ts'
import { systemClock } from '../core/time/clock.ts'
import { withDeadline } from '../core/time/deadline.ts'
import { type Ticket, ticketForOne } from '../network/access/ticket.ts'
import { Membership } from '../network/membership/membership.ts'
import type { Status } from '../network/membership/status.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import { type Invitation, introducersOf } from '../run/access/invitation.ts'
import { meshId, openRunKey, readRevocations, shownTicket } from '../run/access/run-key.ts'
import { openRunDirectory, type RunPaths } from '../run/checkpoint/run-directory.ts'
import { recordMemory } from '../run/records/memory-samples.ts'
import type { RecordSink } from '../run/records/recorder.ts'
import { answeringGroup } from './answering/answering-group.ts'
import { type NetworkInit, openTransport, signerOf, type TransportInit } from './connection/open-transport.ts'
import { ownInvitations } from './connection/own-invitations.ts'
import { openRecords } from './training/recording/open-records.ts'
import { StatusSamples } from './training/recording/status-samples.ts'

export interface AnsweringPeerInit extends TransportInit {
  /** The directory for the peer's identity and records. It is created if it is missing. */
  directory: string
  /** The name under which other peers show this one. @default the host's name */
  name?: string
  network: NetworkInit
  /** Invitations to peers that all belong to one mesh or run. @default begins a mesh of its own */
  invitations: readonly Invitation[]
  /** Sinks that get every event, as the event log does. */
  sinks: readonly RecordSink[]
  /** Called with every status that another peer published. */
  onStatus?(peer: PeerId, status: Status): void
}

/** A peer that serves inference requests of other peers or sends them its own, and trains nothing. */
export interface AnsweringPeer {
  name: string
  /** The absolute path of the peer's directory. */
  directory: string
  /** The invitations to this peer: one for each of its addresses, the most useful first. */
  invitations: readonly string[]
  /** The peer's transport, already started. */
  transport: Transport
  telemetry: Telemetry
}

/** The milliseconds that an inviting peer has to answer. After that, it is tried again in the background. */
const INVITING_MS = 5000
const LEAVE_MS = 300

/**
 * Joins the mesh that the invitations lead to, or begins a new one, until `resources` are disposed of. Its peers find
 * each other in the same way as those of a training run.
 * @throws MurmurError `USAGE`, `INVITATION_MALFORMED`, `NOT_ADMITTED`, `PORT_IN_USE`, `STORAGE_FAILED`
 */
export async function openAnsweringPeer(
  init: AnsweringPeerInit,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<AnsweringPeer> {
  const directory = await openRunDirectory(init.directory)
  resources.defer(() => directory.close())
  const { paths } = directory
  if (existsSync(paths.specification))
    throw usage(`${paths.root} holds a training run: pass another --directory for serving`)
  const { mesh, ticket, ticketOf } = await ownMesh(init.invitations, paths)
  const bootstrap = [...init.network.bootstrap, ...init.invitations.flatMap(introducersOf)]
  let telemetry = silentTelemetry
  const exclusion = { onExcluded: (error: MurmurError) => warn(telemetry, 'excluded', error) }
  const transport = await openTransport(
    paths,
    { ticketOf, ...exclusion },
    { ...init.network, bootstrap },
    init,
    resources,
  )
  const author = { paths, run: mesh, peer: transport.id, sign: signerOf(paths) }
  telemetry = await openRecords(author, init.sinks, resources)
  const name = init.name ?? peerNameOf(hostname())
  const invitations = await ownInvitations(transport, { run: mesh, ticket }, signal)
  await directory.announce(invitations)
  telemetry.record({ type: 'peer', name })
  telemetry.record({ type: 'state', state: 'serving' })
  resources.defer(() => telemetry.record({ type: 'state', state: 'stopped' }))
  await joinGroup({ transport, telemetry }, { mesh, name, onStatus: init.onStatus }, resources, signal)
  for (const { address } of init.invitations) await greet(transport, address, telemetry, signal)
  return { name, directory: paths.root, invitations, transport, telemetry }
}

interface OwnMesh {
  mesh: string
  /** The ticket that goes into this peer's invitations. Undefined in a public run. */
  ticket: Ticket | undefined
  ticketOf(peer: PeerId): Ticket | undefined
}

async function ownMesh([first, ...others]: readonly Invitation[], paths: RunPaths): Promise<OwnMesh> {
  if (first) {
    const { run: mesh, ticket } = first
    if (mesh === undefined) {
      throw new MurmurError({
        code: 'INVITATION_MALFORMED',
        message: `The invitation ${first.address} lacks the part after #: copy all of it, and put it in quotes`,
      })
    }
    if (others.some(({ run }) => run !== mesh))
      throw usage('These invitations belong to different meshes: pass invitations to only one')
    return { mesh, ticket, ticketOf: () => ticket }
  }
  const key = await openRunKey(paths)
  const mesh = meshId(key)
  const ticket = shownTicket(key, mesh, (await readRevocations(paths))?.revoked)
  return { mesh, ticket, ticketOf: peer => ticketForOne(key, mesh, peer) }
}

/** Announces this peer to the others, which makes them find it, and records who else is there. */
async function joinGroup(
  { transport, telemetry }: Pick<AnsweringPeer, 'transport' | 'telemetry'>,
  { mesh, name, onStatus }: Pick<AnsweringPeerInit, 'onStatus'> & { mesh: string; name: string },
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<void> {
  const samples = new StatusSamples({ telemetry, clock: systemClock })
  const membership = new Membership(
    {
      transport,
      clock: systemClock,
      random: random(transport.id).fork('membership'),
      telemetry,
      onStatus: (peer, status) => {
        samples.receive(peer, status)
        onStatus?.(peer, status)
      },
    },
    { run: answeringGroup(mesh) },
  )
  membership.update({ state: 'serving', name })
  await membership.start(signal)
  resources.defer(() =>
    withDeadline(systemClock, LEAVE_MS, 'announcing the leave', undefined, inner => membership.stop(inner)).catch(
      () => {}, // others will notice the silence
    ),
  )
  const stopped = new AbortController()
  resources.defer(() => stopped.abort())
  void recordMemory(telemetry, systemClock, stopped.signal)
}

/** Dials an inviting peer. If none answers, this peer warns and goes on alone while the address is retried. */
async function greet(transport: Transport, address: string, telemetry: Telemetry, signal: AbortSignal): Promise<void> {
  try {
    await transport.dial(address, AbortSignal.any([signal, AbortSignal.timeout(INVITING_MS)]))
  } catch (error) {
    signal.throwIfAborted()
    if (isErrorCode(error, 'INVITATION_MALFORMED') || isErrorCode(error, 'NOT_ADMITTED')) throw error
    warn(telemetry, 'inviter-unreachable', error)
  }
}
