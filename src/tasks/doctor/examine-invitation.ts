import { isErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import type { ConnectStep } from '../../core/outbound/connect-error.ts'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { endpointOf, isWebSocket, parseDialAddress } from '../../network/libp2p/addresses.ts'
import { hasProxy } from '../../network/libp2p/dial-socket.ts'
import { iceProblem } from '../../network/libp2p/ice/ice-problem.ts'
import { answersStun } from '../../network/libp2p/ice/stun.ts'
import { PEERS_PROTOCOL } from '../../network/libp2p/peers-protocol.ts'
import { libp2pTransport } from '../../network/libp2p/transport.ts'
import { relaysOf } from '../../network/reach.ts'
import { request } from '../../network/request.ts'
import type { NetworkPath, PeerId, Transport } from '../../network/transport.ts'
import { findRun } from '../../peer/connection/find-run.ts'
import { visit } from '../../peer/observe.ts'
import { measureLink } from '../../peer/training/resources/measure-link.ts'
import type { MeasuredLink } from '../../peer/training/resources/resources-protocol.ts'
import { addressesOf, type Invitation } from '../../run/access/invitation.ts'

/** The deadline in milliseconds for each step: a dial, finding the run, connecting directly and measuring. */
const STEP_MS = 15_000
const STUN_MS = 3_000
const POLL_MS = 100

export interface AddressReport {
  address: string
  /** Why the address does not answer; absent if it does. */
  problem?: string
  /** The step that failed. */
  step?: ConnectStep
  remedy?: string
}

export interface MemberReport {
  peer: PeerId
  /** The name of the member's run. */
  run: string
  path: NetworkPath
  /** What keeps the path relayed, as far as this side can tell. */
  obstacle?: 'library' | 'stun' | 'nat' | 'proxy' | 'front'
  /** The measured link. Absent if the peer takes no measurements, as while it starts. */
  link?: MeasuredLink
}

export interface InvitationReport {
  addresses: AddressReport[]
  /** The member that was reached, or why none was. */
  member: MemberReport | MurmurError
}

/** Tries an invitation as a joiner would, under a temporary identity. @throws MurmurError `INVITATION_MALFORMED` */
export async function examineInvitation(invitation: Invitation, signal: AbortSignal): Promise<InvitationReport> {
  const all = new Set(addressesOf(invitation).flatMap(address => [...relaysOf(address), address]))
  for (const address of all) parseDialAddress(address)
  const addresses = await Promise.all(Array.from(all, address => examineAddress(address, signal)))
  if (addresses.every(({ problem }) => problem)) {
    return { addresses, member: unreachable('No address of the invitation answers') }
  }
  try {
    return { addresses, member: await examineMember(invitation, signal) }
  } catch (error) {
    signal.throwIfAborted()
    if (isErrorCode(error, 'PEER_UNREACHABLE'))
      return { addresses, member: unreachable('Reached no member of the run', error) }
    if (error instanceof MurmurError) return { addresses, member: error }
    throw error
  }
}

/** Creates a short error for an unreachable run. The findings give the details and remedies. */
function unreachable(message: string, cause?: unknown): MurmurError {
  return new MurmurError({ code: 'PEER_UNREACHABLE', message, cause })
}

/** Dials one address with a transport of its own, because a shared one would reuse its connection to the same peer. */
export async function examineAddress(address: string, signal: AbortSignal): Promise<AddressReport> {
  const transport = await libp2pTransport({ listen: [], neighbours: 0, relay: { holePunching: false } })
  try {
    await transport.start()
    await withDeadline(systemClock, STEP_MS, 'dialling', signal, until => transport.dial(address, until))
    return { address }
  } catch (error) {
    signal.throwIfAborted()
    if (!isErrorCode(error, 'PEER_UNREACHABLE')) return { address, problem: messageOf(error), step: 'peer' }
    const { step, remedy }: Partial<AddressReport> = error.details
    return { address, problem: String(error.details.reason), step, remedy }
  } finally {
    await transport.stop()
  }
}

async function examineMember(invitation: Invitation, signal: AbortSignal): Promise<MemberReport> {
  const transport = await visit(invitation)
  try {
    const { introducer: peer, specification } = await findRun(transport, invitation, signal, {
      waitTimeout: STEP_MS / 1000,
    })
    const isDirect = (): boolean => transport.pathTo?.(peer) === 'direct'
    for (let ms = 0; !isDirect() && ms < STEP_MS; ms += POLL_MS) await systemClock.sleep(POLL_MS, signal)
    const obstacle = isDirect() ? undefined : await findObstacle(transport, peer, signal)
    // A peer that takes no measurements is still reachable, so the report only lacks the link.
    const link = await withDeadline(systemClock, STEP_MS, 'measuring', signal, until =>
      measureLink({ transport, clock: systemClock }, peer, until),
    ).catch(() => undefined)
    signal.throwIfAborted()
    return { peer, run: specification.name, path: obstacle ? 'relayed' : 'direct', obstacle, link }
  } finally {
    await transport.stop()
  }
}

async function findObstacle(
  transport: Transport,
  peer: PeerId,
  signal: AbortSignal,
): Promise<MemberReport['obstacle']> {
  if (await iceProblem()) return 'library'
  // Only a stream tells which relay is in use.
  const [relay] = await withDeadline(systemClock, STEP_MS, 'finding the relay', signal, until =>
    request(transport.open(peer, PEERS_PROTOCOL.id, until), async ({ address }) => relaysOf(address)),
  )
  if (!relay) return undefined
  const { address } = parseDialAddress(relay)
  if (isWebSocket(address)) return hasProxy(address) ? 'proxy' : 'front'
  const endpoint = endpointOf(address)
  const answers = withDeadline(systemClock, STUN_MS, 'STUN', signal, until => answersStun(endpoint, until))
  // A timeout or any other failure means that STUN does not get through.
  if (await answers.catch(() => false)) return 'nat'
  return hasProxy(address) ? 'proxy' : 'stun'
}
