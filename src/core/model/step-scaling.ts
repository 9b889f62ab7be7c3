/** What a site's optimizer must know of the other sites, so that their steps add up to a step on pooled data. */
export interface StepScaling {
  /** The norms by which the sites clip together. @default the site clips its gradient as if it were alone */
  norms?: GradientNorms | undefined
  /**
   * The number of sites whose steps are averaged, at least 1. With n of them, Adam's second moment takes g^2 / n + (1 -
   * 1 / n) m^2 in place of g^2, where m is the bias-corrected first moment: a pooled batch has 1 / n of the noise.
   */
  pooledSites: number
}

/** Euclidean norms of gradients before clipping. */
export interface GradientNorms {
  /** All sites scale their gradients by the factor that would clip this norm. Absent if no site tells its norm. */
  common?: number | undefined
  /** Up to this norm, a gradient is usual for this site, and is not cut off. */
  spike: number
}

export const ALONE: StepScaling = { pooledSites: 1 }

/** Returns the norms by which SGD may clip. Adam and Muon cancel a common factor, but SGD needs one, or else its limit. */
export const normsForSgd = (norms: GradientNorms | undefined): GradientNorms | undefined =>
  norms?.common === undefined ? undefined : norms
