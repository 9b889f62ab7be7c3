import { MurmurError, usage } from '../../core/errors.ts'
import { isWider } from '../../core/model/audience.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import type { SigningKey } from '../../network/access/signatures.ts'
import type { Transport } from '../../network/transport.ts'
import { introducersOf } from '../../run/access/invitation.ts'
import { openRunDirectory, type RunPaths } from '../../run/checkpoint/run-directory.ts'
import { readRecordedSharing, readSharing } from '../../run/checkpoint/sharing.ts'
import { finishedRound, readRound, writeAdopted } from '../../run/checkpoint/stored-rounds.ts'
import {
  awaitRoom,
  type NetworkInit,
  openUnguarded,
  openWaiting,
  ownPeerId,
  type TransportInit,
} from '../connection/open-transport.ts'
import type { TransferAudit } from '../training/recording/transfer-audit.ts'
import { serveAdopted, takeAdopted } from './adopted-model.ts'
import { type AnnouncedRound, type Announcement, announce, readAnnouncement } from './announcement.ts'
import { Announcer, type AnnouncerInit } from './announcer.ts'
import { bindSite } from './bind-site.ts'
import { adoptedOf, endRound, type Organizer, type RoundEnd } from './end-round.ts'
import { readEnrolledSites } from './enrolled-sites.ts'
import { type Enrolment, readEnrolment } from './enrolment.ts'
import { endService } from './in-service.ts'

// The organizer, which holds the run's key, announces rounds and adopted models to the enrolled sites. This file
// connects it to those sites, and decides what it announces and when.

/**
 * The milliseconds for the sites to answer a visit (`hear`), for them to take an announcement while they return from
 * their round (`tell`), for those that cannot be dialled to call (`call`), and between two looks (`look`).
 */
const MS = { hear: 10_000, tell: 30_000, call: 45_000, look: 200 }

interface StartInit extends AnnouncerInit {
  /** Records who fetches the adopted model. @default no model is handed out */
  audit?: TransferAudit | undefined
}

/** Lets a transport pass on announcements and the adopted model, until `resources` are disposed of. */
export async function startAnnouncer(
  transport: Transport,
  init: StartInit,
  resources: AsyncDisposableStack,
): Promise<Announcer> {
  const announcer = resources.use(new Announcer({ transport, clock }, init))
  if (init.audit) await serveAdopted(announcer, init.audit.watch(transport), init.paths)
  await announcer.start()
  return announcer
}

export interface MeetInit extends StartInit, Pick<TransportInit, 'admission'> {
  network: NetworkInit
  name: string
}

/** Joins the enrolled sites outside a round, under the directory's identity and at its addresses. */
export async function meetSites(init: MeetInit, resources: AsyncDisposableStack): Promise<Announcer> {
  // Like a joiner, the site uses the relay of its invitation, and relays only for members.
  const [address, ...alternates] = init.enrolment.addresses
  const introducers = address ? introducersOf({ address, alternates, run: undefined }) : []
  const network = { ...init.network, webSockets: undefined, bootstrap: [...init.network.bootstrap, ...introducers] }
  let announcer: Announcer | undefined
  const isMember = (peer: string): boolean => announcer?.knows(peer) ?? false
  announcer = await startAnnouncer(
    await openWaiting(init.paths, network, { ...init, isMember }, resources),
    init,
    resources,
  )
  return announcer
}

/** Asks the known sites for their announcement and state, under a temporary identity unless one is named. */
export async function visitSites(
  { identityPath, hearMs = MS.hear, ...init }: AnnouncerInit & { identityPath?: string | undefined; hearMs?: number },
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<Announcer> {
  const { network, admission } = (await bindSite(init.paths, { network: { bootstrap: [] } }, resources)).init
  const transport = await openUnguarded(
    { listen: [], bootstrap: network.bootstrap, admission, identityPath },
    resources,
  )
  const announcer = await startAnnouncer(transport, { ...init, self: await ownPeerId(init.paths) }, resources)
  await announcer.hear(hearMs, signal)
  return announcer
}

/** Returns the organizer's key. @throws MurmurError `USAGE` if the site is enrolled without it */
function keyOf({ key }: Enrolment, { root, runKey }: RunPaths): SigningKey {
  if (key) return key
  const message = `${root} is enrolled without the organizer's key. To take over, copy the organizer's run.key to ${runKey}`
  throw new MurmurError({ code: 'USAGE', message, details: { path: root } })
}

/**
 * Brings an organizer up to date before it leads a round. The sites may have finished a round without it, and another
 * holder of the key may have led rounds since. It goes on from those.
 * @returns the same as `endRound`
 */
export async function catchUp(init: MeetInit, signal: AbortSignal): Promise<RoundEnd | undefined> {
  const { paths, enrolment } = init
  const key = keyOf(enrolment, paths)
  await using resources = new AsyncDisposableStack()
  resources.adopt(await openRunDirectory(paths.root), directory => directory.close())
  await awaitRoom(paths)
  const announcer = await meetSites(init, resources)
  const end = clock.now() + MS.call
  await announcer.hear(MS.hear, signal)
  const lacksResults = async (): Promise<boolean> =>
    (await readAnnouncement(paths))?.round?.isOver === false &&
    (await readEnrolledSites(paths)).some(({ peer }) => !announcer.knows(peer))
  while (clock.now() < end && (await lacksResults())) await clock.sleep(MS.look, signal)
  await takeAdopted(announcer, paths, signal)
  return await endRound({ announcer, paths, key }, 'beginning', signal)
}

/**
 * Opens a round, or calls it off. A round that was called off may be announced again, and its result must still count,
 * so the adopted model replaces only earlier rounds.
 */
export async function announceRound({ paths, key }: Organizer, round: AnnouncedRound): Promise<void> {
  const { unsigned } = (await readAnnouncement(paths)) ?? {}
  await announce(paths, key, { round, ...(await adoptedOf(paths, round.number - 1, unsigned)) })
}

/** Delivers the latest announcement. Never rejects: after an interrupt, the sites hear it with the next round. */
export async function tellSites({ announcer }: Organizer, signal: AbortSignal): Promise<void> {
  await announcer.tell(MS.tell, signal).catch(() => {})
}

/**
 * Signs and delivers an announcement outside a round.
 * @returns how many sites have taken it; undefined if the directory has no enrolled sites
 */
export async function announceNow(
  paths: RunPaths,
  changes: (last: Announcement | undefined) => Promise<Parameters<typeof announce>[2]>,
  signal: AbortSignal,
): Promise<number | undefined> {
  const enrolment = await readEnrolment(paths)
  if (!enrolment) return await changes(undefined).then(() => undefined)
  const key = keyOf(enrolment, paths)
  await using resources = new AsyncDisposableStack()
  const announcer = await visitSites({ paths, enrolment }, resources, signal)
  await announce(paths, key, await changes(await readAnnouncement(paths)))
  return await announcer.tell(MS.tell, signal)
}

/**
 * Makes a finished round's model the current one, here and at the enrolled sites: the next round starts from it.
 * @param round the round's number, or 0 to undo all rounds, so that the next one starts over
 * @returns the same as `announceNow`
 * @throws MurmurError `USAGE`
 */
export async function adoptRound(paths: RunPaths, round: number, signal: AbortSignal): Promise<number | undefined> {
  const model = round === 0 ? null : await adoptableModel(paths, round)
  const changes = async (last: Announcement | undefined) => {
    const present = await readRound(paths.root)
    if (!present) throw usage(`${paths.root} holds no round to undo`)
    // The result of a round that is still under way replaces the adopted model when that round finishes.
    const until = Math.max(present.round - Number(model !== null && !present.model), last?.adopted?.round ?? 0)
    await writeAdopted(paths.root, { model, round: until })
    if (model === null) await endService(paths.root)
    // The operator has chosen, so the sites' results for a round that is still open must not overrule that later.
    const isDecided = last?.round?.isOver === false && last.round.number <= until
    const ended = isDecided && { round: { ...last.round!, isOver: true, isFinished: true } }
    if (model === null) return { ...ended, adopted: undefined, unsigned: undefined, undone: until }
    return { ...ended, undone: undefined, ...(await adoptedOf(paths, until)) }
  }
  return await announceNow(paths, changes, signal)
}

/** @throws MurmurError `USAGE` for a round that has not finished, or that was kept at home by starting over */
async function adoptableModel({ root }: RunPaths, round: number): Promise<string> {
  const { model, directory } = await finishedRound(root, round)
  if (!isWider((await readSharing(root)) ?? 'invited', await readRecordedSharing(directory))) return model
  throw usage(
    `The model of round ${round} was kept from the other sites. To share it, begin a round with --weights ${directory} --share-model`,
  )
}
