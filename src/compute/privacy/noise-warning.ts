import { isUsedUp, noiseFor, type PrivacyPlan } from './privacy-plan.ts'

/**
 * The least `batch * sqrt(steps) / noise` at which a run can learn. That is the ratio of the run's clipped gradients,
 * if they all agreed, to its noise. docs/reference/results.md has the measurements.
 */
const LEAST_SIGNAL = 300

/**
 * Returns a warning that the privacy noise will drown a fine-tuning run, with what would help, or undefined if the run
 * has a chance.
 */
export function noiseWarning(
  { epsilon, delta, noise, rate, examples, earlier }: PrivacyPlan,
  steps: number,
): string | undefined {
  if (isUsedUp({ epsilon, delta, earlier }))
    return `Earlier rounds have used up epsilon ${epsilon}. To train again, pass a larger total, such as --privacy epsilon=${1.5 * epsilon}`
  const batch = Math.round(rate * examples)
  if ((batch * Math.sqrt(steps)) / noise >= LEAST_SIGNAL) return undefined
  const signalOf = (size: number): number =>
    (size * Math.sqrt(steps)) / noiseFor({ epsilon, delta, earlier, rate: size / examples }, steps)
  const problem = 'The privacy noise will probably keep the model from learning'
  const best = signalOf(examples)
  if (best < LEAST_SIGNAL) {
    // Suggest twice the bare minimum, because the minimum would take all examples in every step.
    const needed = Number(((2 * examples * LEAST_SIGNAL) / best).toPrecision(1))
    return `${problem}: ${examples} examples are too few for epsilon ${epsilon}. Use about ${needed} or more, or a larger epsilon`
  }
  let enough = batch
  while (signalOf(enough) < LEAST_SIGNAL) enough = Math.min(examples, 2 * enough)
  if (enough === batch) return `${problem}: noise=${noise} is more than epsilon ${epsilon} needs. Leave it out`
  return `${problem}: ${steps} steps of ${batch} examples are too few for epsilon ${epsilon}. Start the run with --batch ${enough} or more`
}
