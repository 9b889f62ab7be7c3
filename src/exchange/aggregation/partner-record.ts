import { lowerMedian, median } from '../../core/math/median.ts'
import { remember } from '../../core/math/remember.ts'
import type { PeerId } from '../../network/transport.ts'

/** The number of exchanges that are remembered, with all partners together. */
const REMEMBERED = 64

/** Meetings after which a partner counts in full, where others have had as many. */
const ACQUAINTED = 4

/** A partner may come this many times as often as others do before it counts less. */
const OFTEN = 4

/** Local steps without anybody else after which a partner is the only one that there is. */
const ALONE = 256

/** Standard errors by which a partner's corrections are worse than those of others: trusted up to the first, hardly beyond the second. */
const SUSPICIOUS = { from: 2, to: 4 }

/** The least weight of a partner that does harm. It is enough to notice when the harm stops. */
const LEAST = 0.05

/** Exchanges with others that are needed before anybody can stand out. */
const ENOUGH = 8

/** Where the usual partner clearly points uphill, the peers' data differs, and an honest one may cause this many times the usual harm. */
const HETEROGENEOUS = 3

/** The largest number of partners whose meetings are counted. */
const MAX_ACQUAINTANCES = 1024

interface Meeting {
  partner: PeerId
  /** The local steps finished at the meeting. */
  step: number
  /** What the whole correction did to the loss on this peer's own text, to first order. */
  harm: number | undefined
  /**
   * The amount of harm that is no evidence against a partner. On disjoint data honest partners point uphill too, and
   * the more so the less they are followed, so that suspicion would feed itself. @default 0
   */
  tolerance?: number
  /** Whether this peer chose the partner. @default false */
  initiated?: boolean
}

/**
 * What this peer has experienced with each partner lately. A peer that averages with a liar has to learn again what
 * that one undid, so the liar's corrections point uphill by the gradients of one's own text. A single one says little,
 * because gradients are noisy.
 */
export class PartnerRecord {
  #meetings: Meeting[] = []
  /**
   * The number of meetings with each partner over the whole session, so that a partner that crowds the others out of
   * the latest ones does not make strangers of them.
   */
  readonly #met = new Map<PeerId, number>()
  /** The latest meetings with two different partners: one that comes all the time cannot make this peer forget that there are others. */
  #latest: readonly Meeting[] = []

  note(meeting: Meeting): void {
    remember(this.#met, meeting.partner, (this.#met.get(meeting.partner) ?? 0) + 1, MAX_ACQUAINTANCES)
    this.#meetings.push(meeting)
    if (this.#meetings.length > REMEMBERED) this.#meetings.shift()
    this.#latest = [meeting, ...this.#latest.filter(({ partner }) => partner !== meeting.partner)].slice(0, 2)
  }

  /** Marks the latest meeting with a partner as this peer's own choice. */
  initiated(partner: PeerId): void {
    const meeting = this.#meetings.findLast(met => met.partner === partner)
    if (meeting) meeting.initiated = true
  }

  /** Forgets a refused partner, so that it sets no norm for the others and is a stranger if it comes back. */
  refuse(partner: PeerId): void {
    this.#met.delete(partner)
    this.#meetings = this.#meetings.filter(met => met.partner !== partner)
    this.#latest = this.#latest.filter(met => met.partner !== partner)
  }

  /** How much this partner counts, in (0, 1]. @param step the number of local steps finished */
  standing(partner: PeerId, step: number): number {
    return this.#acquaintance(partner, step) * this.#benevolence(partner)
  }

  /**
   * A factor that is lower for a partner that is new here, and for one that comes all the time, unless it is the only
   * one.
   */
  #acquaintance(partner: PeerId, step: number): number {
    const counts = new Map<PeerId, number>()
    for (const { partner: met } of this.#meetings) counts.set(met, (counts.get(met) ?? 0) + 1)
    const own = counts.get(partner) ?? 0
    counts.delete(partner)
    const isOnly = this.#latest.every(met => met.partner === partner || step - met.step > ALONE)
    if (isOnly) return 1
    const usual = median([...counts.values()])
    const known = (1 + (this.#met.get(partner) ?? 0)) / Math.min(ACQUAINTED, usual)
    // Others can lower what is usual by staying away, but not how often this peer itself chooses the partner.
    const chosen = this.#meetings.filter(met => met.partner === partner && met.initiated).length
    return Math.min(1, known, (OFTEN * Math.max(1, usual, chosen)) / own)
  }

  #benevolence(partner: PeerId): number {
    const measured = Map.groupBy(
      this.#meetings.filter(({ harm }) => harm !== undefined),
      met => met.partner,
    )
    const harms = (meetings: readonly Meeting[] = []) => meetings.map(({ harm }) => harm!)
    const own = harms(measured.get(partner))
    measured.delete(partner)
    const others = Array.from(measured.values(), meetings => harms(meetings))
    // A Byzantine partner must not set the norm: each has one vote however often it comes, and one alone has none.
    if (own.length === 0 || others.length < 2 || others.flat().length < ENOUGH) return 1
    const vote = (of: (harm: number) => number) => middle(others.map(each => middle(each.map(of))))
    const usual = vote(harm => harm)
    const spread = 1.4826 * vote(harm => Math.abs(harm - usual)) // the standard deviation, if normal
    const mean = own.reduce((sum, harm) => sum + harm, 0) / own.length
    const { tolerance = 0 } = this.#meetings.findLast(({ harm }) => harm !== undefined)!
    const isHeterogeneous = usual * Math.sqrt(others.flat().length) > SUSPICIOUS.from * spread
    const errors = ((mean - (isHeterogeneous ? HETEROGENEOUS : 1) * usual - tolerance) * Math.sqrt(own.length)) / spread
    const { from, to } = SUSPICIOUS
    return errors > from ? Math.max(LEAST, (to - errors) / (to - from)) : 1
  }
}

/** The median without the upper one's bias, which would add up over two levels. */
const middle = (values: readonly number[]): number => (median(values) + lowerMedian(values)) / 2
