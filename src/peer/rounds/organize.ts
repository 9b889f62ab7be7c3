import { systemClock as clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import type { SigningKey } from '../../network/access/signatures.ts'
import type { Transport } from '../../network/transport.ts'
import { readProgress } from '../../run/checkpoint/checkpoint-file.ts'
import { currentRound, finishedRound, readRound, writeAdopted } from '../../run/checkpoint/kept-rounds.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { openUnguarded } from '../starting/connection/open-transport.ts'
import { describeAdopted, serveAdopted, takeAdopted } from './adopted-model.ts'
import { type AnnouncedRound, type Announcement, announce, readAnnouncement } from './announcement.ts'
import { Announcer, type AnnouncerInit } from './announcer.ts'
import { type Enrolment, readEnrolment } from './enrolment.ts'

// What a holder of the key announces, and when.

/** Milliseconds: for the sites to answer a visit, and for them to take an announcement while they return from their round. */
const MS = { hear: 10_000, tell: 30_000 }

/** Lets a transport pass on announcements and the adopted model, until `resources` are disposed of. */
export async function startAnnouncer(
  transport: Transport,
  init: AnnouncerInit,
  resources: AsyncDisposableStack,
): Promise<Announcer> {
  const announcer = resources.use(new Announcer({ transport, clock }, init))
  await serveAdopted(announcer, init.paths)
  await announcer.start()
  return announcer
}

/** Asks the known sites for their announcement, under a passing identity unless one is named. */
export async function visitSites(
  init: Omit<AnnouncerInit, 'name'> & { identityPath?: string | undefined },
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<Announcer> {
  const transport = await openUnguarded({ listen: [], identityPath: init.identityPath }, resources)
  const announcer = await startAnnouncer(transport, init, resources)
  await announcer.hear(MS.hear, signal)
  return announcer
}

/** @throws MurmurError `USAGE` if the site is enrolled without the key */
export function keyOf({ key }: Enrolment, { root, runKey }: RunPaths): SigningKey {
  if (key) return key
  const message = `${root} is enrolled without the organizer's key. To take over, copy the organizer's run.key to ${runKey}`
  throw new MurmurError({ code: 'USAGE', message, details: { path: root } })
}

/** Another holder of the key may have led rounds since: this one goes on from those. @returns the newest announcement */
export async function catchUp(
  paths: RunPaths,
  enrolment: Enrolment,
  signal: AbortSignal,
): Promise<Announcement | undefined> {
  await using resources = new AsyncDisposableStack()
  await takeAdopted(await visitSites({ paths, enrolment }, resources, signal), paths, signal)
  return await readAnnouncement(paths)
}

/** The directory's current model, where sites can hold it whole and it shows no single site's training. */
async function adoptedOf({ root }: RunPaths, until: number): Promise<Partial<Pick<Announcement, 'adopted'>>> {
  const current = await currentRound(root)
  if (!current || divisionOf(current.specification)) return {}
  const { secure, gradientAveraging } = runFeatures(current.specification)
  const isCommon = !secure || gradientAveraging || (await readProgress(current.checkpoint)).progress?.result?.finalMean
  return isCommon ? { adopted: await describeAdopted(current, until) } : {}
}

export async function announceRound(
  paths: RunPaths,
  key: SigningKey,
  round: Omit<AnnouncedRound, 'isOver'>,
): Promise<void> {
  await announce(paths, key, { round: { ...round, isOver: false }, ...(await adoptedOf(paths, round.number - 1)) })
}

/** Says that the directory's round has finished or is called off, unless another has been announced since. */
export async function announceEnd(
  announcer: Announcer,
  paths: RunPaths,
  key: SigningKey,
  signal: AbortSignal,
): Promise<void> {
  const [{ round } = {}, present] = [await readAnnouncement(paths), await readRound(paths.root)]
  if (!round || round.isOver || round.run !== present?.run) return
  // A round that was called off may be announced again, and must then count.
  const until = round.number - Number(!present.model)
  await announce(paths, key, { round: { ...round, isOver: true }, ...(await adoptedOf(paths, until)) })
  await announcer.tell(MS.tell, signal).catch(() => {}) // interrupted: they hear it with the next round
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
 * @returns see `announceNow` @throws MurmurError `USAGE`
 */
export async function adoptRound(paths: RunPaths, round: number, signal: AbortSignal): Promise<number | undefined> {
  const { model } = await finishedRound(paths.root, round)
  const changes = async (last: Announcement | undefined) => {
    const present = (await readRound(paths.root))!
    // A round that is still under way replaces it when it finishes.
    const until = Math.max(present.round - Number(!present.model), last?.adopted?.round ?? 0)
    await writeAdopted(paths.root, { model, round: until })
    return await adoptedOf(paths, until)
  }
  return await announceNow(paths, changes, signal)
}
