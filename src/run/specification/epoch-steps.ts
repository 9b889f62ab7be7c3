/** The length of `epochs: auto`. More steps take hours on a CPU. */
const AUTO = { epochs: 3, mostSteps: 2000 }

/** The fewest steps of `epochs: auto`, unless a run has `sites.leastSteps`. */
export const LEAST_STEPS = 100

/**
 * The shorter least length for little data, which LoRA overfits in `LEAST_STEPS`.
 * docs/internals/decisions/measured-defaults.md says how it was chosen.
 */
const LITTLE_DATA = { epochs: 6, leastSteps: 50 }

/**
 * Returns the fewest steps of a new LoRA run.
 * @param epochSteps the steps in which its founder sees its data once
 */
export const leastStepsOfLora = (epochSteps: number): number =>
  Math.min(LEAST_STEPS, Math.max(LITTLE_DATA.leastSteps, Math.ceil(LITTLE_DATA.epochs * epochSteps)))

/**
 * Converts a run's `epochs` to steps.
 * @param epochSteps the steps in which a site sees its data once
 */
export function stepsOfEpochs(epochs: number | 'auto', epochSteps: number, leastSteps: number = LEAST_STEPS): number {
  if (epochs !== 'auto') return Math.ceil(epochs * epochSteps)
  return Math.min(AUTO.mostSteps, Math.max(leastSteps, Math.ceil(AUTO.epochs * epochSteps)))
}
