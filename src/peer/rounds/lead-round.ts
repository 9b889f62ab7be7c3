import { systemClock as clock } from '../../core/clock.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { SigningKey } from '../../network/access/signatures.ts'
import { addressesOf, formatInvitation, parseInvitation } from '../../run/access/invitation.ts'
import { groupId, openRunKey, parseRunKey, shownTicket } from '../../run/access/run-key.ts'
import { readRound } from '../../run/checkpoint/kept-rounds.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { canonicalSpecification } from '../../run/specification/run-id.ts'
import type { RunPeerInit } from '../run-peer.ts'
import { type Announcement, readAnnouncement } from './announcement.ts'
import type { Announcer } from './announcer.ts'
import { readEnrolledSites, readRemoved } from './enrolled-sites.ts'
import { readEnrolment } from './enrolment.ts'
import { announceEnd, announceRound, catchUp, keyOf } from './organize.ts'

/** Seconds for which an announced round takes sites. */
const JOINING_S = 1800
const LOOK_MS = 1000

/**
 * In the directory of enrolled sites' rounds, makes sure of the key, and hears what was announced last.
 * @throws MurmurError `USAGE`
 */
export async function prepareToLead(
  paths: RunPaths,
  init: { nextRound?: boolean | undefined; public?: boolean; runKey?: string | undefined },
  signal: AbortSignal,
): Promise<Announcement | undefined> {
  const usage = (message: string): MurmurError => new MurmurError({ code: 'USAGE', message })
  const before = await readEnrolment(paths)
  if (init.public && (before || init.nextRound)) throw usage("Announcements need the run's key: leave out --public")
  if (!before) return undefined
  if (init.runKey !== undefined) {
    if (groupId(new SigningKey(parseRunKey(init.runKey)).publicKey) !== before.group)
      throw usage(`The given run key is not the one with which ${paths.root} is enrolled`)
    await openRunKey(paths, init.runKey)
  }
  const enrolment = (await readEnrolment(paths))!
  keyOf(enrolment, paths)
  return await catchUp(paths, enrolment, signal)
}

type Lead = Pick<RunPeerInit, 'quorum' | 'minSites' | 'waitTimeout' | 'onListening'>

/**
 * Announces the founder's round once it can be joined, waits for the enrolled sites, and announces the end.
 * @param train runs the founder's peer with these settings
 * @throws MurmurError `RUN_MISMATCH` if another holder of the key announces a later round; see `train`
 */
export async function leadRound(
  { announcer, paths, key }: { announcer: Announcer; paths: RunPaths; key: SigningKey },
  init: Lead,
  train: (lead: Lead, signal: AbortSignal) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const { minSites = 1, waitTimeout = JOINING_S } = init
  const expected = (init.quorum ?? 1) > 1 ? init.quorum! : 1 + (await readEnrolledSites(paths)).length
  const replaced = new AbortController()
  let looking: NodeJS.Timeout | undefined
  const onListening: Lead['onListening'] = async where => {
    const { run, specification, invitations } = where
    const addresses = invitations[0] ? addressesOf(parseInvitation(invitations[0])) : []
    const number = specification.round ?? 1
    const deadline = clock.date() + 1000 * waitTimeout
    const round = { number, run, specification: canonicalSpecification(specification), addresses, deadline }
    await announceRound(paths, key, { ...round, minimum: minSites })
    const look = async (): Promise<void> => {
      const { round: newest } = (await readAnnouncement(paths)) ?? {}
      const message = `Another holder of the key has announced round ${newest?.number}, which replaces this one`
      if (newest && newest.run !== run) replaced.abort(new MurmurError({ code: 'RUN_MISMATCH', message }))
    }
    looking = setInterval(() => void look().catch(() => {}), LOOK_MS)
    const group = groupId(key.publicKey)
    const ticket = shownTicket(key, group, [...(await readRemoved(paths))])
    const standing = addresses.length > 0 ? formatInvitation(addresses, group, ticket) : undefined
    await init.onListening?.({ ...where, standing })
  }
  try {
    const lead = { quorum: Math.max(expected, minSites), minSites, waitTimeout, onListening }
    await train(lead, AbortSignal.any([signal, replaced.signal]))
  } catch (error) {
    if (isErrorCode(error, 'TIMED_OUT') && error.details.minSites) await announceEnd(announcer, paths, key, signal)
    throw error
  } finally {
    clearInterval(looking)
  }
  if ((await readRound(paths.root))?.model) await announceEnd(announcer, paths, key, signal)
  else replaced.signal.throwIfAborted()
}
