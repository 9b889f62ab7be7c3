import { MurmurError } from '../../core/errors.ts'
import type { SigningKey } from '../../network/access/signatures.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import {
  currentRound,
  hasFinished,
  readAdopted,
  readRound,
  storedRounds,
  writeAdopted,
} from '../../run/checkpoint/stored-rounds.ts'
import { namesText } from '../../run/records/result-text.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { describeAdopted, fetchModel } from './adopted-model.ts'
import { type AnnouncedRound, type Announcement, announce, readAnnouncement } from './announcement.ts'
import type { Announcer } from './announcer.ts'
import { readEnrolledSites } from './enrolled-sites.ts'
import { isFinishedElsewhere, type Outcome, prevailing, resultOf } from './round-result.ts'

/** An enrolled site that holds the run's key, and so may announce and end rounds. */
export interface Organizer {
  announcer: Announcer
  paths: RunPaths
  key: SigningKey
}

/**
 * When the organizer looks at the results: its own training has ended, it waits between rounds, or it is about to begin the next.
 * Only in the last case has it heard all that it will hear.
 */
type Occasion = 'trained' | 'waiting' | 'beginning'

export interface RoundEnd {
  isSigned: boolean
  /** A message for the user about how the round ended. */
  text: string
}

/**
 * Ends the announced round with the model that most of its sites have finished with, whether or not the organizer was among them.
 * The organizer counts towards the round's minimum, since it takes that model. With fewer sites, the earlier model stays the current one.
 * @returns undefined if no round is open, or its sites have not finished
 * @throws MurmurError `STATE_UNAVAILABLE` rather than discard a model that may count
 */
export async function endRound(
  organizer: Organizer,
  occasion: Occasion,
  signal: AbortSignal,
): Promise<RoundEnd | undefined> {
  const { announcer, paths, key } = organizer
  const { round, unsigned } = (await readAnnouncement(paths)) ?? {}
  if (!round || round.isOver) return undefined
  const [present, others] = [await readRound(paths.root), await readEnrolledSites(paths)]
  const own = present?.run === round.run && hasFinished(present) ? await resultOf(present) : undefined
  const away = others.filter(({ peer, finished }) => finished?.run !== round.run && !announcer.knows(peer))
  if (
    !own &&
    !isFinishedElsewhere(
      others.filter(site => !away.includes(site)),
      round.run,
    )
  )
    return undefined
  const self = announcer.transport.id
  const outcome = prevailing(round.run, others, { peer: self, result: own })
  if (!outcome) return undefined
  const { result, sites, holders } = outcome
  const count = new Set([self, ...sites]).size
  // Unless half of all have this model, sites that are yet to be heard may have a better one.
  const isSettled = 2 * sites.size > others.length
  if (occasion === 'waiting' && !isSettled) return undefined
  const ended = { ...round, isOver: true, isFinished: true }
  if (count >= round.minimum) {
    await takeOutcome(organizer, round, outcome, signal)
    await announce(paths, key, { round: ended, ...(await adoptedOf(paths, round.number, unsigned)) })
    return { isSigned: true, text: `Round ${round.number} has ended with model ${result.model.slice(0, 12)}` }
  }
  const unconfirmed = away.filter(({ peer }) => !sites.has(peer) && result.sites?.includes(peer))
  if (occasion === 'beginning' && count + unconfirmed.length >= round.minimum)
    throw unavailable(
      `Only ${namesText(holders)} reports the result of round ${round.number}, and no answer came from ${namesText(unconfirmed)}`,
    )
  const earlier = await readAdopted(paths.root)
  if (earlier && earlier.round < round.number) await writeAdopted(paths.root, { ...earlier, round: round.number })
  if (occasion === 'beginning' || (isSettled && result === own)) {
    const first = earlier ? unsigned : own?.model
    await announce(paths, key, { round: ended, unsigned: first, ...(await adoptedOf(paths, round.number, first)) })
  }
  const text = `Round ${round.number} was finished by ${count} of the ${round.minimum} sites that --min-sites asks for, so its model is not signed`
  return { isSigned: false, text }
}

async function takeOutcome(
  { announcer, paths }: Organizer,
  { number, specification }: AnnouncedRound,
  { result: { model, parameters }, holders }: Outcome,
  signal: AbortSignal,
): Promise<void> {
  const adopted = { model, round: number, specification, parameters: parameters! }
  const isStored = (await storedRounds(paths.root)).some(kept => kept.model === model)
  if (!isStored && !(await fetchModel(announcer, paths, adopted, signal)))
    throw unavailable(`Could not fetch the result of round ${number} from ${namesText(holders)}`)
  if (!parseCanonical(specification).origin?.trial) await writeAdopted(paths.root, adopted)
}

function unavailable(problem: string): MurmurError {
  const message = `${problem}. Try again when they run \`murmur join --stay\`, or go on without them after \`murmur remove\``
  return new MurmurError({ code: 'STATE_UNAVAILABLE', message })
}

/**
 * Returns the directory's current model as a change to the announcement. The change is empty if that model may not be
 * sent, or is the `unsigned` one.
 */
export async function adoptedOf(
  { root }: RunPaths,
  until: number,
  unsigned?: string,
): Promise<Pick<Announcement, 'adopted'>> {
  const current = await currentRound(root)
  const adopted = current && current.model !== unsigned && (await describeAdopted(current, until))
  return adopted ? { adopted } : {}
}
