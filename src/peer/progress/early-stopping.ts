export interface SiteLoss {
  peer: string
  step: number
  loss: number
  weight: number
}

/** A joint loss counts as better if it is lower by this share. */
const IMPROVEMENT = 0.001

/**
 * Decides on early stopping from the weighted mean of the sites' validation losses. Sites validate at their own times,
 * so it compares means only once each site has a new loss.
 */
export class EarlyStopping {
  readonly #patience: number
  #steps = new Map<string, number>()
  #best = 0
  #since = 0

  /** @param patience the number of comparisons in a row without improvement after which the run stops */
  constructor(patience: number) {
    this.#patience = patience
  }

  /** Takes the latest loss of each site that shares one, and returns whether to stop. */
  update(sites: readonly SiteLoss[]): boolean {
    // Means over different sites cannot be compared.
    const areSame = sites.length === this.#steps.size && sites.every(({ peer }) => this.#steps.has(peer))
    if (sites.length === 0 || (areSame && sites.some(({ peer, step }) => step <= this.#steps.get(peer)!))) return false
    this.#steps = new Map(sites.map(({ peer, step }) => [peer, step]))
    const total = sites.reduce((sum, { weight }) => sum + weight, 0)
    const joint = sites.reduce((sum, { loss, weight }) => sum + (loss * weight) / total, 0)
    if (areSame && joint >= this.#best - IMPROVEMENT * Math.abs(this.#best)) return ++this.#since >= this.#patience
    this.#best = joint
    this.#since = 0
    return false
  }
}
