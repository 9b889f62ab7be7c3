import { stepsOfEpochs } from '../../run/specification/epoch-steps.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/**
 * Limits on how far claimed sizes, which nobody can verify, lengthen a run. One site raises the steps to at most
 * `ofNext` times what the next largest needs, and all together to `ofFounder` times the founder's.
 */
const STRETCH = { ofNext: 10, ofFounder: 100 }

/**
 * Returns the steps that every site makes in a run of `sites.epochs`, given the sites' numbers of examples. A further
 * site never lowers the result, so all agree once they have met.
 */
export function stepsOfSites({ steps = 0, batch, sites }: RunSpecification, examples: readonly number[]): number {
  const epochs = sites?.epochs
  if (epochs === undefined) return steps
  const [most = 0, next = 0] = examples
    .map(count => stepsOfEpochs(epochs, count / batch, sites?.leastSteps))
    .sort((a, b) => b - a)
  return Math.max(steps, Math.min(most, STRETCH.ofNext * next, STRETCH.ofFounder * steps))
}
