import { isErrorCode, MurmurError, usage } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import { SigningKey } from '../../network/access/signatures.ts'
import { addressesOf, formatInvitation, parseInvitation } from '../../run/access/invitation.ts'
import { groupId, openRunKey, parseRunKey, shownTicket } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { currentRound, readRound } from '../../run/checkpoint/stored-rounds.ts'
import { hasOtherBase } from '../../run/checkpoint/successor.ts'
import { canonicalSpecification } from '../../run/specification/run-id.ts'
import { type RunPeerInit, type RunRole, siteName } from '../starting/setup/run-role.ts'
import { readAnnouncement } from './announcement.ts'
import { Attendance } from './attendance.ts'
import { endRound, type Organizer, type RoundEnd } from './end-round.ts'
import { readEnrolledSites, readRemoved } from './enrolled-sites.ts'
import { readEnrolment, requireStaying } from './enrolment.ts'
import { announceRound, catchUp, type MeetInit, tellSites } from './organize.ts'

/** The seconds for which an announced round admits sites. */
const JOINING_S = 1800
const LOOK_MS = 500

/**
 * Prepares an enrolled directory for leading a round: makes sure that it has the key, and hears from the sites what was
 * announced last. Does nothing in a directory that is not enrolled.
 * @returns how the last round has ended, if that was still open
 * @throws MurmurError `USAGE`, `NOT_ADMITTED`; see `endRound`
 */
export async function prepareToLead(
  paths: RunPaths,
  init: Pick<MeetInit, 'network' | 'admission'> & {
    name?: string
    nextRound?: boolean | undefined
    public?: boolean
    runKey?: string | undefined
  },
  signal: AbortSignal,
): Promise<RoundEnd | undefined> {
  const before = await readEnrolment(paths)
  if (init.public && (before || init.nextRound)) throw usage("Announcements need the run's key: leave out --public")
  if (!before) return undefined
  requireStaying(paths, before)
  if (init.runKey !== undefined) {
    if (groupId(new SigningKey(parseRunKey(init.runKey)).publicKey) !== before.group)
      throw usage(`The given run key is not the one with which ${paths.root} is enrolled`)
    await openRunKey(paths, init.runKey)
  }
  const enrolment = (await readEnrolment(paths))!
  return await catchUp(
    { paths, enrolment, network: init.network, admission: init.admission, name: siteName(init) },
    signal,
  )
}

type Lead = Pick<RunPeerInit, 'quorum' | 'currentQuorum' | 'minSites' | 'waitTimeout' | 'onListening'>

/**
 * Announces the founder's round once it can be joined, waits for the enrolled sites that can train, and announces the end.
 * @param init `unreadable` has the messages of `pruneRounds`
 * @param train runs the founder's peer with these settings
 * @throws MurmurError `RUN_MISMATCH` if another holder of the key announces a later round; `TIMED_OUT` if too few sites join or finish; see `train`
 */
export async function leadRound(
  organizer: Organizer,
  init: Lead & { lastEnd: RoundEnd | undefined; unreadable?: readonly string[] },
  train: (lead: Lead & Pick<RunRole, 'onRecording'>, signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const { announcer, paths, key } = organizer
  const { minSites = 1, waitTimeout = JOINING_S, quorum: waitFor, lastEnd } = init
  const { run, specification, round: number } = (await readRound(paths.root))!
  const awaitsConsent = hasOtherBase((await currentRound(paths.root))?.specification ?? specification, specification)
  const sequence = 1 + ((await readAnnouncement(paths))?.sequence ?? 0)
  const enrolled = (await readEnrolledSites(paths)).length
  const attendance = new Attendance(clock, { sequence, waitFor, minSites, awaitsConsent }, enrolled)
  const replaced = new AbortController()
  let looking: NodeJS.Timeout | undefined
  const onListening: Lead['onListening'] = async where => {
    const addresses = where.invitations[0] ? addressesOf(parseInvitation(where.invitations[0])) : []
    const deadline = clock.date() + 1000 * waitTimeout
    const round = { number, run, specification: canonicalSpecification(specification), addresses, deadline }
    await announceRound(organizer, { ...round, minimum: minSites, isOver: false })
    const group = groupId(key.publicKey)
    const ticket = shownTicket(key, group, [...(await readRemoved(paths))])
    const standing = addresses.length > 0 ? formatInvitation(addresses, group, ticket) : undefined
    await init.onListening?.({ ...where, standing })
  }
  const onRecording: RunRole['onRecording'] = telemetry => {
    if (lastEnd?.isSigned === false) warn(telemetry, 'round-unsigned', lastEnd.text)
    for (const message of init.unreadable ?? []) warn(telemetry, 'round-unreadable', message)
    const look = async (): Promise<void> => {
      const { round: newest } = (await readAnnouncement(paths)) ?? {}
      const message = `Another holder of the key has announced round ${newest?.number}, which replaces this one`
      if (newest && newest.run !== run) replaced.abort(new MurmurError({ code: 'RUN_MISMATCH', message }))
      // Noted before the file is read, so that a site counts as heard only with the state that it has sent.
      const heard = announcer.heard()
      attendance.update(await readEnrolledSites(paths), heard, telemetry)
    }
    clearInterval(looking)
    // A look that fails to read the directory is repeated at the next tick.
    looking = setInterval(() => void look().catch(() => {}), LOOK_MS)
  }
  let incomplete: MurmurError | undefined
  try {
    // Once the time is up, the round goes without the enrolled sites that it does not need.
    const needed = Math.max(minSites, waitFor ?? 1)
    const currentQuorum = (waitedMs: number): number => (waitedMs < 1000 * waitTimeout ? attendance.quorum : needed)
    const lead = { quorum: currentQuorum(0), currentQuorum, minSites, waitTimeout, onListening, onRecording }
    await train(lead, AbortSignal.any([signal, replaced.signal])).finally(() => clearInterval(looking))
  } catch (error) {
    if (isErrorCode(error, 'TIMED_OUT') && error.details.quorum) await callOff(organizer, run, signal)
    if (!isErrorCode(error, 'SITE_MISSING')) throw error
    // The round has a model all the same, and the sites must hear that it is over.
    incomplete = error
  }
  if (!(await readRound(paths.root))?.model) return replaced.signal.throwIfAborted()
  if ((await readAnnouncement(paths))?.round?.run === run) await closeRound(organizer, { number, minSites }, signal)
  if (incomplete) throw incomplete
}

/** @throws MurmurError `TIMED_OUT` if too few sites have finished */
async function closeRound(
  organizer: Organizer,
  { number, minSites }: { number: number; minSites: number },
  signal: AbortSignal,
): Promise<void> {
  const end = await endRound(organizer, 'trained', signal)
  await tellSites(organizer, signal)
  if (end?.isSigned === false) {
    const message = `${end.text}. To use it all the same, run \`murmur adopt ${number} -d ${organizer.paths.root}\``
    throw new MurmurError({ code: 'TIMED_OUT', message, details: { minSites } })
  }
}

async function callOff(organizer: Organizer, run: string, signal: AbortSignal): Promise<void> {
  const { round } = (await readAnnouncement(organizer.paths)) ?? {}
  if (round?.run !== run) return
  await announceRound(organizer, { ...round, isOver: true })
  await tellSites(organizer, signal)
}
