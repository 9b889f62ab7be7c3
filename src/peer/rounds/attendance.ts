import type { ErrorCode } from '../../core/errors.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { WarningReason } from '../../core/events/warnings.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { EnrolledSite } from './enrolled-sites.ts'
import { stateText } from './site-state.ts'

/**
 * The time after which a site that was not heard counts as silent. A running site dials the organizer at least twice a
 * minute.
 */
const SILENCE_MS = 120_000

/** The error codes after which a site will probably succeed at its next attempt. */
const PASSING: readonly string[] = [
  'PEER_UNREACHABLE',
  'STATE_UNAVAILABLE',
  'CHANNEL_BROKEN',
  'TIMED_OUT',
  'BUSY',
] satisfies ErrorCode[]

export interface AttendanceInit {
  /** The sequence number of the round's announcement. A failure in an earlier round says nothing about this one. */
  sequence: number
  /** The value of `--wait-for`. @default all enrolled sites that can come */
  waitFor?: number | undefined
  minSites: number
  /**
   * Whether refusing sites are awaited. Every site refuses another base at first, so such a round must give their
   * operators time.
   */
  awaitsConsent: boolean
}

interface Absence {
  reason: WarningReason
  text: string
  isAwaited: boolean
}

/**
 * Decides for how many sites the organizer waits before a round's first step, and warns of each that is missing. A site is awaited until it
 * fails, refuses or stays silent, and again once it recovers. Below the minimum the organizer waits in any case, since only a repair can
 * save that round.
 */
export class Attendance {
  /** The number of sites to wait for, the organizer included. */
  quorum: number
  readonly #clock: Pick<Clock, 'now'>
  readonly #init: AttendanceInit
  readonly #began: number
  /** The sites that have been heard. Once is enough, since a site is unreachable while its script loads. */
  #heard = new Set<PeerId>()
  readonly #warned = new Map<PeerId, string>()

  constructor(clock: Pick<Clock, 'now'>, init: AttendanceInit, enrolled: number) {
    this.#clock = clock
    this.#init = init
    this.#began = clock.now()
    this.quorum = this.#quorumOf(enrolled, 0)
  }

  update(sites: readonly EnrolledSite[], heard: readonly PeerId[], telemetry: Telemetry): void {
    const peers = sites.map(({ peer }) => peer)
    this.#heard = new Set(peers.filter(peer => this.#heard.has(peer) || heard.includes(peer)))
    for (const peer of this.#warned.keys()) if (!peers.includes(peer)) this.#warned.delete(peer)
    let excused = 0
    for (const site of sites) {
      const absence = this.#absenceOf(site)
      if (!absence) continue
      if (!absence.isAwaited) excused++
      if (this.#warned.get(site.peer) !== absence.text) warn(telemetry, absence.reason, `${site.name} ${absence.text}`)
      this.#warned.set(site.peer, absence.text)
    }
    this.quorum = this.#quorumOf(sites.length, excused)
  }

  #quorumOf(enrolled: number, excused: number): number {
    const { waitFor, minSites } = this.#init
    return Math.max(minSites, waitFor ?? 1 + enrolled - excused)
  }

  #absenceOf({ peer, state, seenAt }: EnrolledSite): Absence | undefined {
    const { sequence, awaitsConsent } = this.#init
    if (!this.#heard.has(peer)) {
      if (this.#clock.now() - this.#began < SILENCE_MS) return undefined
      const text = `does not answer. It was last seen on ${new Date(seenAt).toISOString().slice(0, 10)}`
      return { reason: 'site-not-ready', text, isAwaited: false }
    }
    if (!state || state.kind === 'ready' || state.kind === 'training') return undefined
    if ('sequence' in state && (state.sequence ?? sequence) < sequence) return undefined
    const text = stateText(state)
    if (state.kind === 'refusing') return { reason: 'site-refused', text, isAwaited: awaitsConsent }
    return { reason: 'site-not-ready', text, isAwaited: state.kind === 'failed' && PASSING.includes(state.code) }
  }
}
