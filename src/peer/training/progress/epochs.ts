import { stepsOfEpochs } from '../../../run/specification/epoch-steps.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

/** Sizes are claims. One site lengthens a run to at most ten times what the next needs, and all together the founder's a hundredfold. */
const STRETCH = { ofNext: 10, ofFounder: 100 }

/** The steps of every site, given their numbers of examples. Another site never lowers it, so all agree once they have met. */
export function stepsOfSites({ steps = 0, batch, sites }: RunSpecification, examples: readonly number[]): number {
  const epochs = sites?.epochs
  if (epochs === undefined) return steps
  const [most = 0, next = 0] = examples
    .map(count => stepsOfEpochs(epochs, count / batch, sites?.leastSteps))
    .sort((a, b) => b - a)
  return Math.max(steps, Math.min(most, STRETCH.ofNext * next, STRETCH.ofFounder * steps))
}
