import type { ModelConfig } from '../../compute/models/registry.ts'

// Defaults of LoRA under differential privacy. `--privacy` freezes LoRA's matrix A (`model.frozenA`), and every run
// with a frozen A gets these defaults, private or not. docs/reference/results.md has the measurements.

/**
 * The batch and what follows from it. A step has 16 times the usual examples, so what is counted in steps or batches
 * shrinks.
 */
export const PRIVATE_RUN = { batch: 64, evaluation: { batches: 1 }, checkpoint: { every: 5 } }

/** Seconds for an exchange, which waits for such a step on both sides. */
export const PRIVATE_TIMEOUT = 600

/** The optimizer's `beta1`. The usual 0.9 lags too far behind in a run of few, large steps. */
export const PRIVATE_MOMENTUM = 0.5

export const hasFrozenA = (model: ModelConfig): boolean => model.kind === 'adapter' && Boolean(model.frozenA)

/**
 * Returns the learning rate. Noise dominates every gradient, so Adam walks at random, as far as the rate times the root
 * of the steps. This rate holds that walk at about a sixth of the base's weights.
 */
export function privateRate(steps = 100): number {
  return Number(Math.min(0.01, 0.048 / Math.sqrt(steps)).toPrecision(2))
}
