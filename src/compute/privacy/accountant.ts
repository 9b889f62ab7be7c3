/**
 * Accounts for how much a peer reveals about one example of its data by noisy gradients: Rényi differential privacy of
 * the sampled Gaussian mechanism (Mironov, Talwar & Zhang 2019, arXiv:1908.10530), converted to epsilon and delta
 * (Balle et al. 2020, arXiv:1905.09982).
 */

/** A step on examples drawn by Poisson sampling. */
export interface PrivateStep {
  /** Probability with which each example takes part, in (0, 1]. */
  rate: number
  /** Standard deviation of the noise, in units of the largest norm of an example's gradient. Must be > 0. */
  noise: number
}

/** Steps with the same settings, for a record of what was spent. */
export interface PrivateSteps extends PrivateStep {
  steps: number
}

/** Rényi divergences, one for each of `ORDERS`. Those of several steps add up. */
export type Divergences = readonly number[]

/** The Rényi orders that are tried. Small orders decide where much is revealed, and large ones where little is. */
const ORDERS: readonly number[] = [...Array.from({ length: 127 }, (_, i) => i + 2), 160, 192, 256, 384, 512, 1024]

/** A table of ln n!, which is lgamma(n + 1). */
const logFactorials = [0]
for (let n = 1; n <= ORDERS.at(-1)!; n++) logFactorials.push(logFactorials[n - 1]! + Math.log(n))

export function divergencesOf(step: PrivateStep): Divergences {
  return ORDERS.map(order => divergence(step, order))
}

export function totalDivergences(spent: readonly PrivateSteps[]): Divergences {
  const parts = spent.map(each => ({ steps: each.steps, divergences: divergencesOf(each) }))
  return ORDERS.map((_, i) => parts.reduce((sum, { steps, divergences }) => sum + steps * divergences[i]!, 0))
}

/** Returns the smallest epsilon that the divergences prove for this delta. */
export function epsilonOf(divergences: Divergences, delta: number): number {
  const candidates = ORDERS.map((order, i) => {
    const conversion = Math.log1p(-1 / order) - (Math.log(delta) + Math.log(order)) / (order - 1)
    return divergences[i]! + conversion
  })
  return divergences.every(each => each === 0) ? 0 : Math.max(0, Math.min(...candidates))
}

/**
 * Returns one step's Rényi divergence at an order: ln A / (order - 1), with A = sum_i C(order, i) (1 - q)^(order - i)
 * q^i e^((i^2 - i) / (2 sigma^2)).
 */
function divergence({ rate, noise }: PrivateStep, order: number): number {
  if (rate === 1) return order / (2 * noise ** 2)
  const terms = Array.from({ length: order + 1 }, (_, i) => {
    const ways = logFactorials[order]! - logFactorials[i]! - logFactorials[order - i]!
    return ways + (order - i) * Math.log1p(-rate) + i * Math.log(rate) + (i * i - i) / (2 * noise ** 2)
  })
  return logSumExp(terms) / (order - 1)
}

function logSumExp(terms: readonly number[]): number {
  const largest = Math.max(...terms)
  return largest + Math.log(terms.reduce((sum, term) => sum + Math.exp(term - largest), 0))
}
