import { systemClock as clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import { isLocked, tryLock } from '../../core/file-lock.ts'
import { ticketForOne } from '../../network/access/ticket.ts'
import type { PeerId } from '../../network/transport.ts'
import { formatInvitation, introducersOf, MAX_ADDRESSES } from '../../run/access/invitation.ts'
import { readRound } from '../../run/checkpoint/kept-rounds.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import {
  type NetworkInit,
  openWaiting,
  type TransportInit,
  waitingLock,
} from '../starting/connection/open-transport.ts'
import { takeAdopted } from './adopted-model.ts'
import { type AnnouncedRound, readAnnouncement } from './announcement.ts'
import type { Announcer } from './announcer.ts'
import { readEnrolledSites } from './enrolled-sites.ts'
import { type Enrolment, readAdmission } from './enrolment.ts'
import { startAnnouncer } from './organize.ts'
import { pruneRounds } from './prune-rounds.ts'

/** Milliseconds between two looks at the directory, and between two attempts to fetch a model. */
const MS = { look: 500, fetch: 5000 }

export interface AwaitRoundInit extends TransportInit {
  paths: RunPaths
  enrolment: Enrolment
  network: NetworkInit
  name: string
  /** See `pruneRounds`. */
  keepRounds?: number | undefined
  /** Whether the site would join this open round now. */
  isDue(round: AnnouncedRound): Promise<boolean>
  /** May be called again with the same text. */
  onNews(text: string): void
}

export interface DueRound extends AnnouncedRound {
  /** For this site alone. */
  invitation: string
}

/**
 * Waits among the enrolled sites, without a trainer, until this one can join a round. Meanwhile it keeps the adopted model, and passes it on.
 * @throws MurmurError `NOT_ADMITTED` if the site is removed; `PORT_IN_USE`; the signal's reason
 */
export async function awaitRound(init: AwaitRoundInit, signal: AbortSignal): Promise<DueRound> {
  for (;;) {
    const due = await waitWhileFree(init, signal)
    if (due) return due
    await clock.sleep(MS.look, signal)
  }
}

/** A command that trains in the directory needs the site's identity and port. @returns undefined once one does */
async function waitWhileFree(init: AwaitRoundInit, outer: AbortSignal): Promise<DueRound | undefined> {
  const { paths } = init
  await using resources = new AsyncDisposableStack()
  // Such a command takes the two locks in the other order, so at least one of the two sees the other.
  const lock = await tryLock(waitingLock(paths), { signal: outer })
  resources.defer(() => lock?.release())
  if (!lock || (await isLocked(paths.lock, outer))) return undefined
  const taken = new AbortController()
  resources.defer(() => taken.abort())
  const signal = AbortSignal.any([outer, taken.signal])
  const watch = async (): Promise<void> => {
    while (!(await isLocked(paths.lock, signal))) await clock.sleep(MS.look, signal)
  }
  watch().then(
    () => taken.abort(),
    () => {},
  )
  // Like a joiner, it uses the relay of its invitation, and relays only for members.
  const [address, ...alternates] = init.enrolment.addresses
  const introducers = address ? introducersOf({ address, alternates, run: undefined }) : []
  const network = { ...init.network, bootstrap: [...init.network.bootstrap, ...introducers] }
  let announcer: Announcer | undefined
  const isMember = (peer: PeerId): boolean => announcer?.knows(peer) ?? false
  announcer = await startAnnouncer(await openWaiting(paths, network, { ...init, isMember }, resources), init, resources)
  try {
    // The stored announcement may be weeks old.
    await announcer.hear(MS.fetch, signal)
    return await listen(announcer, init, signal)
  } catch (error) {
    if (outer.aborted || !taken.signal.aborted) throw error
    return undefined
  }
}

async function listen(announcer: Announcer, init: AwaitRoundInit, signal: AbortSignal): Promise<DueRound> {
  const { paths, onNews } = init
  let tried = { at: -Infinity, sequence: 0 }
  let pruned: number | undefined
  const pruneOnce = async (sequence: number): Promise<void> => {
    if (sequence !== pruned)
      await pruneRounds(paths.root, init.keepRounds).catch((error: Error) => onNews(error.message))
    pruned = sequence
  }
  for (; ; await clock.sleep(MS.look, signal)) {
    if (announcer.removed) throw announcer.removed
    const { round, sequence = 0, isDisputed } = (await readAnnouncement(paths)) ?? {}
    if (sequence !== tried.sequence || clock.now() - tried.at >= MS.fetch) {
      tried = { at: clock.now(), sequence }
      const fetched = await takeAdopted(announcer, paths, signal).catch((error: unknown) => {
        if (!(error instanceof MurmurError) || signal.aborted) throw error
        onNews(`Could not take the adopted model: ${error.message}`)
      })
      if (fetched) onNews(`Fetched the model of round ${fetched}`)
      await pruneOnce(sequence)
    }
    if (isDisputed) onNews('Two holders of the key have announced different things: waiting for the next announcement')
    else if (!round || round.isOver || !(await init.isDue(round))) continue
    else {
      const due = await admitted(announcer, init, round)
      if (due) return due
    }
  }
}

async function admitted(
  announcer: Announcer,
  init: AwaitRoundInit,
  round: AnnouncedRound,
): Promise<DueRound | undefined> {
  const { paths, enrolment } = init
  const present = await readRound(paths.root)
  const own = present?.run === round.run ? present : undefined
  if (own?.model) return undefined
  // A site that has begun the round resumes it.
  if (!own?.checkpoint && clock.date() > round.deadline) {
    init.onNews(
      `Round ${round.number} took sites until ${new Date(round.deadline).toISOString()}: waiting for the next`,
    )
    return undefined
  }
  const { id } = announcer.transport
  const ticket = enrolment.key ? ticketForOne(enrolment.key, round.run, id) : await readAdmission(paths, round.run)
  const others = (await readEnrolledSites(paths)).flatMap(({ address }) => address ?? [])
  const addresses = [...new Set([...round.addresses, ...others])].filter(address => !address.endsWith(`/${id}`))
  if (!ticket || addresses.length === 0) return undefined
  return { ...round, invitation: formatInvitation(addresses.slice(0, MAX_ADDRESSES), round.run, ticket) }
}
