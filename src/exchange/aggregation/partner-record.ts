import { median } from '../../core/median.ts'
import type { PeerId } from '../../network/transport.ts'

/** Exchanges that are remembered, with all partners together. */
const REMEMBERED = 64

/** Meetings after which a partner counts in full, where others have had as many. */
const ACQUAINTED = 4

/** A partner may come this many times as often as others do before it counts less. */
const OFTEN = 4

/** Local steps without anybody else after which a partner is the only one that there is. */
const ALONE = 256

/** Standard errors by which a partner's corrections are worse than those of others: trusted up to the first, hardly beyond the second. */
const SUSPICIOUS = { from: 2, to: 4 }

/** What is left of a partner that harms: enough to notice if it does no longer. */
const LEAST = 0.05

/** Exchanges with others that are needed before anybody can stand out. */
const ENOUGH = 8

interface Meeting {
  partner: PeerId
  /** Local steps finished. */
  step: number
  /** What the whole correction did to the loss on this peer's own text, to first order. */
  harm: number | undefined
  /**
   * Harm that is no evidence. On disjoint data honest partners point uphill too, and the more so the less they are followed, so that
   * suspicion would feed itself. @default 0
   */
  tolerance?: number
}

/**
 * What this peer has experienced with each partner lately. Who averages with a liar has to learn again what that one undid, so the
 * liar's corrections point uphill by the gradients of one's own text. A single one says little, because gradients are noisy.
 */
export class PartnerRecord {
  readonly #meetings: Meeting[] = []
  /** The latest meetings with two different partners: one that comes all the time cannot make this peer forget that there are others. */
  #latest: readonly Meeting[] = []

  note(meeting: Meeting): void {
    this.#meetings.push(meeting)
    if (this.#meetings.length > REMEMBERED) this.#meetings.shift()
    this.#latest = [meeting, ...this.#latest.filter(({ partner }) => partner !== meeting.partner)].slice(0, 2)
  }

  /** How much this partner counts, in (0, 1]. @param step local steps finished */
  standing(partner: PeerId, step: number): number {
    return this.#acquaintance(partner, step) * this.#benevolence(partner)
  }

  /** Less for one that is new here, and for one that comes all the time, unless it is the only one. */
  #acquaintance(partner: PeerId, step: number): number {
    const counts = new Map<PeerId, number>()
    for (const { partner: met } of this.#meetings) counts.set(met, (counts.get(met) ?? 0) + 1)
    const own = counts.get(partner) ?? 0
    counts.delete(partner)
    const isOnly = this.#latest.every(met => met.partner === partner || step - met.step > ALONE)
    if (isOnly) return 1
    const usual = median([...counts.values()])
    return Math.min(1, (1 + own) / Math.min(ACQUAINTED, usual), (OFTEN * Math.max(1, usual)) / own)
  }

  #benevolence(partner: PeerId): number {
    const harms = (isOwn: boolean) =>
      this.#meetings.flatMap(({ partner: met, harm }) =>
        harm !== undefined && (met === partner) === isOwn ? harm : [],
      )
    const [own, others] = [harms(true), harms(false)]
    if (own.length === 0 || others.length < ENOUGH) return 1
    const usual = median(others)
    const spread = 1.4826 * median(others.map(harm => Math.abs(harm - usual))) // the standard deviation, if normal
    const mean = own.reduce((sum, harm) => sum + harm, 0) / own.length
    const { tolerance = 0 } = this.#meetings.findLast(({ harm }) => harm !== undefined)!
    const errors = ((mean - usual - tolerance) * Math.sqrt(own.length)) / spread
    const { from, to } = SUSPICIOUS
    return errors > from ? Math.max(LEAST, (to - errors) / (to - from)) : 1
  }
}
