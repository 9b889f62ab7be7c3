import { hasSiteExperts } from '../../compute/models/registry.ts'
import { MurmurError, messageOf } from '../../core/errors.ts'
import { isLocked, tryLock } from '../../core/files/file-lock.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import { ticketForOne } from '../../network/access/ticket.ts'
import { formatInvitation, MAX_ADDRESSES } from '../../run/access/invitation.ts'
import { openForUse } from '../../run/checkpoint/open-checkpoint.ts'
import { currentRound, hasFinished, readRound, storedRounds } from '../../run/checkpoint/stored-rounds.ts'
import { waitingLock } from '../connection/open-transport.ts'
import { hasLeft } from '../sites/left-file.ts'
import { TransferAudit } from '../training/recording/transfer-audit.ts'
import { takeAdopted } from './adopted-model.ts'
import { type AnnouncedRound, readAnnouncement } from './announcement.ts'
import type { Announcer } from './announcer.ts'
import { endRound } from './end-round.ts'
import { readEnrolledSites } from './enrolled-sites.ts'
import { readAdmission } from './enrolment.ts'
import { type MeetInit, meetSites } from './organize.ts'
import { pruneRounds } from './prune-rounds.ts'
import type { Readiness } from './readiness.ts'
import { isFinishedElsewhere, resultOf } from './round-result.ts'

/** The milliseconds between two looks at the directory, and between two attempts to fetch a model. */
const MS = { look: 500, fetch: 5000 }

export interface AwaitRoundInit extends Pick<MeetInit, 'paths' | 'enrolment' | 'network' | 'name' | 'admission'> {
  /** The number of earlier rounds to retain on disk: see `pruneRounds`. */
  keepRounds?: number | undefined
  readiness: Readiness
  /** Called with a message for the user. It may be called again with the same text. */
  onNews(text: string): void
}

export interface DueRound extends AnnouncedRound {
  /** An invitation to the round that admits this site alone. */
  invitation: string
}

/**
 * Waits among the enrolled sites, without a trainer, until this one can join a round. Meanwhile it keeps the model that
 * the organizer has adopted, and passes it on.
 * @throws MurmurError `NOT_ADMITTED` if the site is removed, or the organizer knows that it has left; `PORT_IN_USE`;
 * the signal's reason
 */
export async function awaitRound(init: AwaitRoundInit, signal: AbortSignal): Promise<DueRound> {
  for (;;) {
    const due = await waitWhileFree(init, signal)
    if (due) return due
    await clock.sleep(MS.look, signal)
  }
}

/**
 * Waits for a round while no other command trains in the directory, which needs the site's identity and port.
 * @returns undefined once such a command has locked the directory
 */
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
  // A watch that fails ends this wait too. The next one looks at the lock again, and reports a failure that lasts.
  const endWait = (): void => taken.abort()
  watch().then(endWait, endWait)
  const { readiness, onNews } = init
  const report = (error: Error): undefined => void onNews(error.message)
  const last = (await storedRounds(paths.root)).findLast(hasFinished)
  const finished = last && (await resultOf(last).catch(report))
  const audit = resources.use(new TransferAudit(paths, report))
  const announcer = await meetSites({ ...init, state: () => readiness.state, finished, audit }, resources)
  try {
    // The stored announcement may be weeks old.
    await announcer.hear(MS.fetch, signal)
    return await listen(announcer, init, signal)
  } catch (error) {
    if (!signal.aborted && error instanceof MurmurError && error !== announcer.removed) {
      // The organizer must not wait for a site that was ready a moment ago.
      readiness.state = { kind: 'failed', code: error.code }
      await announcer.hear(MS.fetch, outer)
    }
    if (outer.aborted || !taken.signal.aborted) throw error
    return undefined
  }
}

async function listen(announcer: Announcer, init: AwaitRoundInit, signal: AbortSignal): Promise<DueRound> {
  const { paths, enrolment, readiness, onNews } = init
  let tried = { at: -Infinity, sequence: 0 }
  let pruned: number | undefined
  const pruneOnce = async (sequence: number): Promise<void> => {
    if (sequence === pruned) return
    const messages = await pruneRounds(paths.root, init.keepRounds).catch((error: Error) => [error.message])
    for (const message of messages) onNews(message)
    pruned = sequence
  }
  let judged = ''
  // A waiting organizer ends its own open round, because after a reboot nothing starts its command again before the
  // next week.
  const endOwnRound = async ({ addresses }: AnnouncedRound): Promise<void> => {
    const { key } = enrolment
    if (!key || !addresses[0]?.endsWith(`/${announcer.transport.id}`)) return
    // Judging reads the whole model, so it is repeated only when there is news.
    const known = JSON.stringify([await readEnrolledSites(paths), announcer.sites()])
    if (known === judged) return
    judged = known
    const end = await endRound({ announcer, paths, key }, 'waiting', signal).catch((error: unknown) => {
      if (!(error instanceof MurmurError) || signal.aborted) throw error
      onNews(error.message)
    })
    if (end) onNews(end.text)
  }
  for (; ; await clock.sleep(MS.look, signal)) {
    if (announcer.removed) throw announcer.removed
    readiness.canStore = !announcer.fault
    if (announcer.fault) onNews(announcer.fault.message)
    if (hasLeft(paths.root, enrolment.group)) {
      readiness.state = { kind: 'left' }
      onNews('This site has left, and trains no more. This command ends once it has told the organizer')
      continue
    }
    const { round, sequence = 0, isDisputed } = (await readAnnouncement(paths)) ?? {}
    if (sequence !== tried.sequence || clock.now() - tried.at >= MS.fetch) {
      tried = { at: clock.now(), sequence }
      const fetched = await takeAdopted(announcer, paths, signal).catch((error: unknown) => {
        if (!(error instanceof MurmurError) || signal.aborted) throw error
        onNews(`Could not take the adopted model: ${error.message}`)
      })
      if (fetched) onNews(`Fetched the model of round ${fetched}${await expertNews(paths.root)}`)
      await pruneOnce(sequence)
      if (round && !round.isOver) await endOwnRound(round)
    }
    const isDue = round && (await readiness.assess(round, sequence))
    if (isDisputed) onNews('Two holders of the key have announced different things: waiting for the next announcement')
    else if (isDue) {
      const due = await admitted(announcer, init, round)
      if (due) return due
    }
  }
}

/** Returns a sentence to append if the directory's current model lacks the site's expert, or else nothing. */
async function expertNews(root: string): Promise<string> {
  const current = await currentRound(root)
  if (!current || !hasSiteExperts(current.specification.model)) return ''
  const problems: string[] = []
  const note = (problem: unknown): void => void problems.push(`. ${messageOf(problem)}`)
  await openForUse(current.delivered, note, { audience: 'home' }).catch(note)
  return problems.join('')
}

async function admitted(
  announcer: Announcer,
  init: AwaitRoundInit,
  round: AnnouncedRound,
): Promise<DueRound | undefined> {
  const { paths, enrolment } = init
  const present = await readRound(paths.root)
  const own = present?.run === round.run ? present : undefined
  const sites = await readEnrolledSites(paths)
  if (own?.model || isFinishedElsewhere(sites, round.run)) return undefined
  const { id } = announcer.transport
  // Only the clock of a holder of the key decides. A site that has begun the round resumes it.
  const isLate = !own?.checkpoint && clock.date() > round.deadline
  const ticket =
    enrolment.key && !isLate ? ticketForOne(enrolment.key, round.run, id) : await readAdmission(paths, round.run)
  if (!ticket && isLate)
    init.onNews(
      `No ticket for round ${round.number}: the organizer gives them out until ${new Date(round.deadline).toISOString()} by its clock`,
    )
  const others = sites.flatMap(({ relayed, address }) => relayed ?? address ?? [])
  const addresses = [...new Set([...round.addresses, ...others])].filter(address => !address.endsWith(`/${id}`))
  if (!ticket || addresses.length === 0) return undefined
  return { ...round, invitation: formatInvitation(addresses.slice(0, MAX_ADDRESSES), round.run, ticket) }
}
