import { hostname } from 'node:os'
import { usage } from '../../core/errors.ts'
import { isLocked } from '../../core/files/file-lock.ts'
import { peerNameOf } from '../../core/mesh/peer-name.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import { endOf } from '../../network/access/revocations.ts'
import { RunAccess } from '../../network/access/run-access.ts'
import { type Ticket, ticketForOne } from '../../network/access/ticket.ts'
import { statusTopic } from '../../network/membership/membership.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { addressesOf, type Invitation } from '../../run/access/invitation.ts'
import { readRevocations, saveRevocations } from '../../run/access/run-key.ts'
import { type RunPaths, readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { readRound } from '../../run/checkpoint/stored-rounds.ts'
import { runId } from '../../run/specification/run-id.ts'
import { readKnownMembers } from '../connection/known-members.ts'
import { memberTransport } from '../connection/member-transport.ts'
import { readAnnouncement } from '../rounds/announcement.ts'
import { bindSite } from '../rounds/bind-site.ts'
import { type Enrolment, readAdmission, stayLock } from '../rounds/enrolment.ts'
import { excludeFromRun, lastInvitation, ownRun } from '../rounds/invite.ts'
import { visitSites } from '../rounds/organize.ts'
import { readSiteOptions } from '../rounds/site-options.ts'
import { announceDeparture } from '../sites/departure.ts'
import { markLeft } from '../sites/left-file.ts'

// An order is stored in the run directory, where a running peer finds it. Without one, the command visits the swarm itself.

/** The number of members that were told; null if the directory's own peer runs, and tells them. */
export type Told = number | null

/** The milliseconds for the known addresses to answer, and for a relay to introduce members and each to send a heartbeat. */
const MS = { dial: 10_000, introductions: 4000 }

/** Ends the run at all sites. @throws MurmurError `USAGE` without the run's key */
export async function orderEnd(directory: string, signal: AbortSignal): Promise<Told> {
  const paths = runPaths(directory)
  return await orderRevocation(directory, endOf(await runIn(paths)), signal)
}

/**
 * Signs an entry into the run's list of revocations, and tells the members.
 * @param entry an invitation's serial or an order. A function is called when the directory has the members' newest
 * list, with the members whose heartbeats a visit has heard.
 * @throws MurmurError `USAGE` without the run's key
 */
export async function orderRevocation(
  directory: string,
  entry: string | ((heard: readonly PeerId[]) => Promise<string | string[]>),
  signal: AbortSignal,
): Promise<Told> {
  const paths = runPaths(directory)
  const { key, run } = await ownRun(paths)
  const heard = new Set<PeerId>()
  const sign = async (): Promise<void> =>
    excludeFromRun(directory, [typeof entry === 'string' ? entry : await entry([...heard])].flat())
  if (await isLocked(paths.lock)) return await sign().then(() => null)
  await using resources = new AsyncDisposableStack()
  // Another holder of the key may have signed a longer list, which this one has to extend.
  let known = await readRevocations(paths)
  const onRevocations = (list: typeof known): void => {
    known = list
  }
  const access = new RunAccess({ clock }, { revocations: known, onRevocations })
  await visitMembers({ paths, run, access, heard, ticketOf: peer => ticketForOne(key, run, peer) }, resources, signal)
  if (known) await saveRevocations(paths, known)
  await sign()
  access.adopt(await readRevocations(paths))
  return await access.introduced()
}

/**
 * Withdraws a directory's site from its run for good.
 * @param given the site's invitation, which is needed if the site is stopped and was invited alone
 */
export async function leaveRun(directory: string, given: Invitation | undefined, signal: AbortSignal): Promise<Told> {
  const paths = runPaths(directory)
  const run = await runIn(paths)
  if (await isLocked(paths.lock)) return await markLeft(paths.root, run).then(() => null)
  // Without a usable stored invitation, the error below asks the user for one.
  const invitation = given ?? (await lastInvitation(paths).catch(() => undefined))
  if (invitation?.run !== run) throw usage('Expected --invitation with the one that this site joined with')
  await markLeft(paths.root, run)
  await using resources = new AsyncDisposableStack()
  const own = { invitation, identityPath: paths.identity, ticketOf: () => invitation.ticket }
  const transport = await visitMembers({ paths, run, access: new RunAccess({ clock }), ...own }, resources, signal)
  return await announceDeparture({ transport, clock, run }, signal)
}

/** Withdraws an enrolled site from the training round that is under way, and from all later ones. */
export async function endEnrolment(paths: RunPaths, enrolment: Enrolment, signal: AbortSignal): Promise<Told> {
  const { round } = (await readAnnouncement(paths)) ?? {}
  const present = await readRound(paths.root)
  // The process of an announced training round may be starting, and not have written its run yet.
  for (const id of [enrolment.group, round?.run, present?.run]) if (id) await markLeft(paths.root, id)
  if ((await isLocked(paths.lock)) || (await isLocked(stayLock(paths)))) return null
  const ticket = round?.isOver === false && present?.run === round.run && (await readAdmission(paths, round.run))
  const [address, ...alternates] = round?.addresses ?? []
  if (ticket && address) await leaveRun(paths.root, { address, alternates, run: ticket.run, ticket }, signal)
  await using resources = new AsyncDisposableStack()
  const name = (await readSiteOptions(paths))?.name ?? peerNameOf(hostname())
  return (await visitSites({ paths, enrolment, name, identityPath: paths.identity }, resources, signal)).answered.size
}

async function runIn(paths: RunPaths): Promise<string> {
  const specification = await readRunSpecification(paths)
  if (specification) return runId(specification)
  throw usage(`${paths.root} holds no run: pass this site's run directory`)
}

interface VisitInit {
  paths: RunPaths
  run: string
  access: RunAccess
  ticketOf(peer: PeerId): Ticket | undefined
  invitation?: Invitation
  identityPath?: string
  /** Gets the members whose heartbeats arrive. */
  heard?: Set<PeerId>
}

async function visitMembers(init: VisitInit, resources: AsyncDisposableStack, signal: AbortSignal): Promise<Transport> {
  // An invitation only adds addresses, so the visit goes on without one.
  const {
    paths,
    run,
    access,
    ticketOf,
    identityPath,
    invitation = await lastInvitation(paths).catch(() => undefined),
  } = init
  const { network, admission } = (await bindSite(paths, { network: { bootstrap: [] } }, resources)).init
  const known = [
    ...network.bootstrap,
    ...(await readKnownMembers(paths)),
    ...(invitation ? addressesOf(invitation) : []),
  ]
  const addresses = new Set(known.flatMap(address => [address, address.split('/p2p-circuit')[0]!]))
  const transport = await memberTransport(access, ticketOf, { listen: [], identityPath, admission }, resources)
  await transport.subscribe(statusTopic(run), peer => {
    init.heard?.add(peer)
    return 'ignore'
  })
  const soon = AbortSignal.any([signal, AbortSignal.timeout(MS.dial)])
  await Promise.allSettled([...addresses].map(address => transport.dial(address, soon)))
  if (transport.connected().length > 0) await clock.sleep(MS.introductions, signal)
  signal.throwIfAborted()
  return transport
}
