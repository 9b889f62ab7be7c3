const STEPS = { fewest: 2, most: 20 }

/**
 * The steps over which a displayed training loss is smoothed: a tenth of those so far. A fixed window would carry the high first losses
 * through most of a short fine-tuning run.
 */
export const lossWindow = (steps: number): number => Math.min(STEPS.most, Math.max(STEPS.fewest, steps / 10))
