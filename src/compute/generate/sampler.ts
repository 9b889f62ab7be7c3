import { MurmurError, usage } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'
import { topK as largest } from '../../core/vectors/top-k.ts'

export interface SamplerInit {
  /**
   * Divisor of the logits: 0 always selects the most probable token, higher values sample more evenly. Must be >= 0.
   * @default 0.8
   */
  temperature?: number | undefined
  /**
   * Samples only from the k most probable tokens; 0 samples from all. Must be an integer >= 0. Fan et al. 2018,
   * arXiv:1805.04833.
   * @default 0
   */
  topK?: number | undefined
  /**
   * Samples only from the fewest tokens whose probabilities add up to this share, at least one. Must be in [0, 1].
   * Holtzman et al. 2019, arXiv:1904.09751.
   * @default 1
   */
  topP?: number | undefined
}

/** Draws an index of `logits` from their softmax. @throws MurmurError `VALUES_INVALID` if no logit is finite */
export type Sampler = (logits: Float32Array, random: Random) => number

/** @throws MurmurError `USAGE` */
export function sampler(init: SamplerInit = {}): Sampler {
  const { temperature = 0.8, topK = 0, topP = 1 } = init
  expect('temperature', temperature, temperature >= 0, 'a number >= 0')
  expect('topK', topK, Number.isInteger(topK) && topK >= 0, 'an integer >= 0')
  expect('topP', topP, topP >= 0 && topP <= 1, 'a number in [0, 1]')
  return (logits, random) => {
    const first = mostProbable(logits)
    if (temperature === 0 || topP === 0) return first
    const weights = relativeProbabilities(logits, logits[first]!, temperature)
    const few = topK > 0 && topK < weights.length ? retainLargest(weights, topK) : undefined
    const candidates = topP < 1 ? nucleus(weights, topP) : few
    return candidates ? drawFrom(candidates, weights, random) : draw(weights, random)
  }
}

/** Returns the index of the greatest finite logit, and the first one in a tie. */
export function mostProbable(logits: Float32Array): number {
  let best = -1
  let greatest = Number.NEGATIVE_INFINITY
  for (let i = 0; i < logits.length; i++) {
    const logit = logits[i]!
    if (logit > greatest && logit < Number.POSITIVE_INFINITY) {
      best = i
      greatest = logit
    }
  }
  if (best < 0) throw new MurmurError({ code: 'VALUES_INVALID', message: 'The model returned no finite logit' })
  return best
}

/** Returns the probabilities divided by the greatest one, with 0 for a logit that is not finite. */
export function relativeProbabilities(logits: Float32Array, greatest: number, temperature = 1): Float32Array {
  const weights = new Float32Array(logits.length)
  for (let i = 0; i < weights.length; i++) {
    const logit = logits[i]!
    if (logit <= greatest) weights[i] = decay((greatest - logit) / temperature)
  }
  return weights
}

const STEPS = 32
/** A table of exp(-x) in steps of 1 / `STEPS`, as far as float32 can tell it from zero. */
const DECAYS = Float64Array.from({ length: 104 * STEPS }, (_, i) => Math.exp(-i / STEPS))

/**
 * Returns exp(-x) for x >= 0, to within 3e-10. Over a whole vocabulary, `Math.exp` would take a tenth of a small
 * model's time per token.
 */
function decay(x: number): number {
  if (x * STEPS >= DECAYS.length) return 0
  const step = (x * STEPS) | 0
  const rest = step / STEPS - x
  return DECAYS[step]! * (1 + rest * (1 + rest * (1 / 2 + rest * (1 / 6 + rest * (1 / 24)))))
}

/** Sets all but the k largest weights to 0, and returns the indices of those k in ascending order. */
function retainLargest(weights: Float32Array, k: number): Uint32Array {
  const kept = new Uint32Array(k)
  largest(weights, kept)
  const values = Float32Array.from(kept, index => weights[index]!)
  weights.fill(0)
  for (const [i, index] of kept.entries()) weights[index] = values[i]!
  return kept
}

/** Returns the fewest indices whose weights add up to the given share of the total. */
function nucleus(weights: Float32Array, share: number): number[] {
  const total = sum(weights)
  // All smaller weights together are less than the rest of the share, so only a few need to be sorted.
  const least = ((1 - share) * total) / weights.length
  const likely: number[] = []
  for (let i = 0; i < weights.length; i++) if (weights[i]! >= least) likely.push(i)
  likely.sort((a, b) => weights[b]! - weights[a]!)
  let [count, mass] = [0, 0]
  while (count < likely.length && mass < share * total) mass += weights[likely[count++]!]!
  return likely.slice(0, count)
}

/** Draws an index with a probability proportional to its weight. */
function draw(weights: Float32Array, random: Random): number {
  let left = random.next() * sum(weights)
  let last = 0
  for (let i = 0; i < weights.length; i++) {
    if (weights[i] === 0) continue
    last = i
    left -= weights[i]!
    if (left < 0) return i
  }
  return last // only after rounding errors
}

function drawFrom(candidates: Uint32Array | readonly number[], weights: Float32Array, random: Random): number {
  const own = Float32Array.from(candidates, index => weights[index]!)
  return candidates[draw(own, random)]!
}

export function sum(values: Float32Array): number {
  let total = 0
  for (let i = 0; i < values.length; i++) total += values[i]!
  return total
}

function expect(name: string, value: number, holds: boolean, expected: string): void {
  if (holds) return
  throw usage(`Expected \`${name}\` to be ${expected}, got ${value}`)
}
