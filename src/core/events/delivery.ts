/** How much of what a site learns reaches the shared model under `sparse` averaging. */
export interface Delivery {
  /** Share of the values that an update carries. */
  density: number
  /** Local steps between two updates of a value. */
  period: number
  /**
   * Share of this site's change since its start that has reached the shared model, in [0, 1]. It lags during the run, and
   * rises with the final flush.
   */
  delivered: number
  /**
   * The mean number of steps that this site's recent changes took to reach the shared model. A stored report may lack
   * it.
   */
  lateSteps?: number | undefined
  /** Whether this site's link is too slow for the others' updates, so that it gets them merged. */
  takesMerged?: boolean | undefined
  /** What prevents the site from sending more. */
  limit: 'none' | 'processor' | 'link'
  /** The peer id of the site whose link is the limit, which may be this site. Set only if `limit` is `link`. */
  limitedBy?: string | undefined
}

/** The delivery that a site reports to the others. */
export interface SiteDelivery extends Delivery {
  /** Whether `delivered` is too little for this point of the run. */
  isLow: boolean
}

/** The most milliseconds for which a site goes on sending its changes after its last step. */
export const LONGEST_FLUSH_MS = 300_000

/** Milliseconds for which a site reports the same figures before it measures again. */
export const DELIVERY_RENEWAL_MS = 10_000
