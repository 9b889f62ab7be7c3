import type { SiteLoss } from '../progress/early-stopping.ts'

/** A kept model is worth mentioning if the final one's joint loss is higher by this share. The sites' own copies vary by less. */
const NOTABLE = 0.1

/** A kept model's validation loss, by peer id. */
export type Losses = Record<string, number>

/** Decides by the sites' validation when the common model is the best so far. Sites validate at their own times, and come and go. */
export class BestModel {
  /** Set once it is on the disk. */
  kept: { step: number; losses: Losses } | undefined
  readonly #self: string
  readonly #isExpected: (peer: string) => boolean
  /** The step of each site's loss at the last decision. */
  #judged = new Map<string, number>()
  /** Of this site's validation that waits for the others'. */
  #waiting: number | undefined
  #latest: readonly SiteLoss[] = []

  /** @param isExpected whether a site still belongs to the run */
  constructor(self: string, isExpected: (peer: string) => boolean) {
    this.#self = self
    this.#isExpected = isExpected
  }

  /**
   * Decides when all sites have news, or else at this site's next validation.
   * @param sites the latest loss of each that is present and shares one
   * @returns the losses with which to keep the current model, if it is better
   */
  update(sites: readonly SiteLoss[]): Losses | undefined {
    const fresh = sites.filter(({ peer, step }) => step > 0 && step !== this.#judged.get(peer))
    const own = fresh.find(({ peer }) => peer === this.#self)?.step
    this.#waiting ??= own
    if (fresh.length === 0 || (fresh.length < sites.length && own === this.#waiting)) return undefined
    this.#judged = new Map(sites.map(({ peer, step }) => [peer, step]))
    this.#waiting = undefined
    this.#latest = sites
    return this.judge(sites)
  }

  /** The same at once, for the final model. */
  judge(sites: readonly SiteLoss[]): Losses | undefined {
    const losses = Object.fromEntries(sites.map(({ peer, loss }) => [peer, loss]))
    if (sites.length === 0) return undefined
    if (!this.kept) return losses
    const known = Object.entries(this.kept.losses).filter(([peer]) => peer in losses || this.#isExpected(peer))
    // A newcomer's first loss is of a model without its data, as the kept one is.
    this.kept.losses = { ...losses, ...Object.fromEntries(known) }
    // A few sites by themselves improve on their own data, at the others' cost.
    const isMajority = 2 * sites.length > Object.keys(this.kept.losses).length
    return isMajority && this.#excess(sites) < 0 ? { ...this.kept.losses, ...losses } : undefined
  }

  /** The kept model's step, if it is clearly better than one with these losses. */
  stepIfBetter(sites: readonly SiteLoss[]): number | undefined {
    // During the run, each site validates a copy that favours its own data, so the final mean always looks worse.
    return Math.min(this.#excess(sites), this.#excess(this.#latest)) > NOTABLE ? this.kept?.step : undefined
  }

  /** Of the joint loss over the kept model's, as a share of that. */
  #excess(sites: readonly SiteLoss[]): number {
    const joint = (of: Losses = {}): number =>
      sites.reduce((sum, { peer, loss, weight }) => sum + weight * (of[peer] ?? loss), 0)
    return (joint() - joint(this.kept?.losses)) / Math.abs(joint(this.kept?.losses))
  }
}
