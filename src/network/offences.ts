import { remember } from '../core/math/remember.ts'
import type { Clock } from '../core/time/clock.ts'
import type { PeerId } from './transport.ts'

/** A peer is barred for this many offences within a minute. Fewer may be a fault of its program. */
const MOST_OFFENCES = 8
const COUNTED_MS = 60_000
const BARRED_MS = 600_000

/** The largest number of offenders that are remembered. */
const MAX_OFFENDERS = 4096

/** Bars peers for a while that provably broke the rules: they relayed messages which every honest peer refuses. */
export class Offences {
  readonly #clock: Pick<Clock, 'now'>
  readonly #offenders = new Map<PeerId, { count: number; until: number }>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Counts an offence. @returns whether the peer is barred from now on */
  report(peer: PeerId): boolean {
    const now = this.#clock.now()
    const known = this.#offenders.get(peer)
    const count = known && known.until > now ? known.count + 1 : 1
    const until = count === 1 ? now + COUNTED_MS : known!.until
    const isBarred = count >= MOST_OFFENCES
    remember(this.#offenders, peer, { count, until: isBarred ? now + BARRED_MS : until }, MAX_OFFENDERS)
    return isBarred
  }

  isBarred(peer: PeerId): boolean {
    const known = this.#offenders.get(peer)
    return known !== undefined && known.count >= MOST_OFFENCES && known.until > this.#clock.now()
  }
}
