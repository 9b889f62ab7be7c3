import { type ErrorCode, MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { hasPending } from '../../run/own-data/consent-record.ts'
import { type SiteData, withLabelDefault } from '../../run/own-data/site-data.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { runId } from '../../run/specification/run-id.ts'
import { checkOwnData, requireOwnFiles } from '../starting/joining/own-files.ts'
import type { AnnouncedRound } from './announcement.ts'
import { siteOptionsPath } from './site-options.ts'
import { refusing, type SiteState } from './site-state.ts'
import { type Objection, objectionsTo, readTerms, UNMASKED } from './terms.ts'

/**
 * The first and the longest pause before a failed round is tried again, and the time between two looks at the site's
 * files, in milliseconds.
 */
const MS = { firstRetry: 5000, lastRetry: 600_000, check: 60_000 }

/** The failures after which trying again would end the same way. */
const FINAL: readonly ErrorCode[] = ['PRIVACY_SPENT', 'NOT_ADMITTED', 'CANCELLED', 'ANSWER_NEEDED']
/** These failures end with their round, or are found again between rounds if they last. */
const FORGOTTEN: readonly ErrorCode[] = [
  'CORPUS_MISSING',
  'TERMS_REFUSED',
  'ANSWER_NEEDED',
  'TIMED_OUT',
  'CANCELLED',
  'PEER_UNREACHABLE',
]

/** Identifies one announcement of a round. A round that was called off is announced again with the same id. */
const offerOf = ({ run, deadline }: AnnouncedRound): string => `${run} ${deadline}`

export interface ReadinessInit extends SiteData {
  paths: RunPaths
  secure?: boolean | undefined
  /** Present if the user's script trains, and reads its own data. */
  external?: object | undefined
  /** Called with a message for the user. It may be called again with the same text. */
  onNews(text: string): void
}

/**
 * Tracks whether an enrolled site that waits can take part in the announced round. It is `ready`, unless it is
 * `refusing` that round's settings or has `failed`: at its last attempt, or between rounds at finding its files. After
 * a failure it tries again, with growing pauses.
 */
export class Readiness {
  state: SiteState = { kind: 'ready' }
  /** Whether the directory can be written. The announcer finds and reports by itself that it cannot. */
  canStore = true
  readonly #clock: Pick<Clock, 'now'>
  readonly #init: ReadinessInit
  #sequence = 0
  #checkAt = 0
  /** Whether the last attempt ended at personal details that `murmur accept` can agree to. */
  #awaitsConsent = false
  #attempt: { offer: string; failure: ErrorCode | undefined; pause: number; retryAt: number } | undefined

  constructor(clock: Pick<Clock, 'now'>, init: ReadinessInit) {
    this.#clock = clock
    this.#init = init
  }

  /**
   * Updates the state.
   * @returns whether the site should join this round now
   * @throws MurmurError see `requireOwnFiles`: only another command line can mend that
   */
  async assess(round: AnnouncedRound, sequence: number): Promise<boolean> {
    const now = this.#clock.now()
    if (round.isOver && sequence === this.#sequence && now < this.#checkAt) return false
    this.#sequence = sequence
    this.#checkAt = now + MS.check
    const objections = await this.#objectionsTo(round)
    if (objections.length > 0) {
      this.state = refusing(objections, sequence)
      return false
    }
    if (this.#awaitsConsent && !hasPending(this.#init.paths.root))
      [this.#attempt, this.#awaitsConsent] = [undefined, false]
    const { failure, retryAt = 0 } = this.#attempt?.offer === offerOf(round) ? this.#attempt : {}
    if (round.isOver) {
      this.#report(failure && !FORGOTTEN.includes(failure) ? failure : await this.#checkFiles(round))
      return false
    }
    const specification = parseCanonical(round.specification)
    if (!divisionOf(specification)) requireOwnFiles(specification, this.#init)
    this.#report(failure)
    return now >= retryAt
  }

  /** Notes how the process of a round has ended. @returns milliseconds until the next attempt, if there is one */
  ended(round: AnnouncedRound, failure: ErrorCode | undefined): number | undefined {
    const offer = offerOf(round)
    const pause = offer === this.#attempt?.offer ? Math.min(2 * this.#attempt.pause, MS.lastRetry) : MS.firstRetry
    const isFinal = !failure || FINAL.includes(failure)
    this.#attempt = { offer, failure, pause, retryAt: isFinal ? Infinity : this.#clock.now() + pause }
    this.#awaitsConsent = failure === 'ANSWER_NEEDED' && hasPending(this.#init.paths.root)
    this.#report(failure)
    return isFinal ? undefined : pause
  }

  #report(code: ErrorCode | undefined): void {
    this.state =
      code && code !== 'TERMS_REFUSED' ? { kind: 'failed', sequence: this.#sequence, code } : { kind: 'ready' }
  }

  async #objectionsTo({ number, run, specification }: AnnouncedRound): Promise<Objection[]> {
    const { paths, secure, onNews } = this.#init
    if (secure && !runFeatures(parseCanonical(specification)).secure) {
      onNews(
        `This site refuses round ${number}, which has no masks: it has --secure, stored in ${siteOptionsPath(paths)}`,
      )
      return [UNMASKED]
    }
    const { accepted, refused } = await readTerms(paths.root)
    return accepted && refused && runId(refused.specification) === run ? objectionsTo(accepted, refused, true) : []
  }

  async #checkFiles({ specification }: AnnouncedRound): Promise<ErrorCode | undefined> {
    const { external, reading, onNews } = this.#init
    try {
      const run = parseCanonical(specification)
      if (!external) await checkOwnData(run, withLabelDefault(run, this.#init), reading?.fields ?? {})
      return undefined
    } catch (error) {
      if (!(error instanceof MurmurError)) throw error
      onNews(`This site is not ready for the next round: ${error.message}`)
      return error.code
    }
  }
}
