import {
  type Divergences,
  divergencesOf,
  epsilonOf,
  type PrivateStep,
  type PrivateSteps,
  totalDivergences,
} from './accountant.ts'
import { checkPrivacy, type PrivacyOptions, type PrivacySettings, unsuited } from './privacy-settings.ts'

/** The settings of differential privacy, resolved for a peer's data and a run's length. */
export interface PrivacyPlan extends Required<Omit<PrivacySettings, 'rounds' | 'signal'>>, PrivateStep {
  /** Number of examples that the peer trains on. */
  examples: number
  /** What earlier rounds spent of the budget. @default nothing */
  earlier?: readonly PrivateSteps[] | undefined
}

export interface PrivacyPlanInit extends Pick<PrivacyPlan, 'earlier'> {
  examples: number
  /** The mean number of examples in a step. */
  batch: number
  /** The run's length in steps. */
  steps: number
}

const MOST_NOISE = 1000

/**
 * Works out the sampling rate, delta and noise with which DP-SGD stays within a peer's privacy budget.
 * @throws MurmurError `USAGE` if the data or the run is too small or too large for the settings
 */
export function planPrivacy(
  options: PrivacyOptions,
  { examples, batch, steps, earlier }: PrivacyPlanInit,
): PrivacyPlan {
  const { rounds = 1, signal: _, ...settings } = checkPrivacy(options)
  const { epsilon, delta = 0.1 / examples } = settings
  if (batch > examples) throw unsuited(`a batch of at most ${examples}, the examples of this peer's data, got ${batch}`)
  if (delta >= 1 / examples) {
    throw unsuited(`delta to be below 1/${examples}, one over the examples of this peer's data, got ${delta}`)
  }
  const rate = batch / examples
  const cost = (noise: number, count: number) => epsilonOf(scaled(divergencesOf({ rate, noise }), count), delta)
  // Spreading a nearly spent budget over a round would make it pure noise. With the usual noise, the peer stops
  // instead.
  const counted = isUsedUp({ epsilon, delta, earlier }) ? [] : earlier
  const ofShare = (): number => (rounds > 1 ? noiseFor({ epsilon, delta, rate }, rounds * steps) : 0)
  const { noise = Math.max(ofShare(), noiseFor({ epsilon, delta, rate, earlier: counted }, steps)) } = settings
  const first = cost(noise, settings.noise === undefined ? steps : 1)
  if (first > epsilon) {
    const what = settings.noise === undefined ? `${steps} steps` : `one step with noise ${noise}`
    throw unsuited(`epsilon to be at least ${rounded(first)}, for ${what} on ${examples} examples, got ${epsilon}`)
  }
  return { ...settings, delta, noise, rate, examples, earlier }
}

type Budget = Pick<PrivacyPlan, 'epsilon' | 'delta' | 'earlier'>

/** Returns whether earlier rounds left next to nothing of the budget. */
export const isUsedUp = ({ epsilon, delta, earlier = [] }: Budget): boolean =>
  epsilonOf(totalDivergences(earlier), delta) > 0.95 * epsilon

/**
 * Returns the least noise that stays within the budget for `steps` steps, to a thousandth, or `MOST_NOISE` if none
 * does.
 */
export function noiseFor({ epsilon, delta, rate, earlier = [] }: Budget & { rate: number }, steps: number): number {
  let [low, high] = [0.01, MOST_NOISE]
  while (high / low > 1.001) {
    const middle = Math.sqrt(low * high)
    if (epsilonOf(totalDivergences([...earlier, { rate, noise: middle, steps }]), delta) <= epsilon) high = middle
    else low = middle
  }
  return high
}

const scaled = (divergences: Divergences, steps: number): Divergences => divergences.map(each => steps * each)

/** Formats a value rounded up to three digits, so that the value that a message asks for is enough. */
function rounded(value: number): string {
  const unit = 10 ** (Math.floor(Math.log10(value)) - 2)
  return String(Number((Math.ceil(value / unit) * unit).toPrecision(3)))
}
