/** How one step of Adam estimates the second moment of several sites' pooled batch. See `StepScaling.pooledSites`. */
export interface Pooling {
  sites: number
  /** Whether pooling begins with this step, so that what the second moment already holds is converted too. */
  begins: boolean
}

export const UNPOOLED: Pooling = { sites: 1, begins: false }

/**
 * The first step that pools. Before it, the gradient that all sites share changes faster than momentum follows, so it would pass for
 * noise, and the steps would overshoot: docs/internals/decisions/pooled-steps.md.
 */
export const FIRST_POOLED_STEP = 20

/** Returns the pooling for a step, counted from 1. */
export const poolingAt = (step: number, sites: number): Pooling =>
  step < FIRST_POOLED_STEP ? UNPOOLED : { sites, begins: step === FIRST_POOLED_STEP }

/** Returns the factors in v <- keep2 v + gain2 g^2 + meanGain m^2. With one site, they are Adam's own. */
export function secondMomentGains(
  { beta1, beta2 }: Record<'beta1' | 'beta2', number>,
  age: number,
  { sites, begins }: Pooling,
): Record<'keep2' | 'gain2' | 'meanGain', number> {
  const converted = 1 - beta2 ** (begins ? age + 1 : 1)
  return {
    keep2: begins ? beta2 / sites : beta2,
    gain2: (1 - beta2) / sites,
    meanGain: (converted * (1 - 1 / sites)) / (1 - beta1 ** (age + 1)) ** 2,
  }
}
