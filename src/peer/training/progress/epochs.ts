import type { RunSpecification } from '../../../run/specification/schema.ts'

/** `epochs: auto`. Fewer steps would end before a second site has joined; more take hours on a CPU. */
const AUTO = { epochs: 3, leastSteps: 100, mostSteps: 2000 }

/** Sizes are claims. One site lengthens a run to at most ten times what the next needs, and all together the founder's a hundredfold. */
const STRETCH = { ofNext: 10, ofFounder: 100 }

/** @param epochSteps steps in which a site sees its data once */
export function stepsOfEpochs(epochs: number | 'auto', epochSteps: number): number {
  if (epochs !== 'auto') return Math.ceil(epochs * epochSteps)
  return Math.min(AUTO.mostSteps, Math.max(AUTO.leastSteps, Math.ceil(AUTO.epochs * epochSteps)))
}

/** The steps of every site, given their numbers of examples. Another site never lowers it, so all agree once they have met. */
export function stepsOfSites({ steps = 0, batch, sites }: RunSpecification, examples: readonly number[]): number {
  const epochs = sites?.epochs
  if (epochs === undefined) return steps
  const [most = 0, next = 0] = examples.map(count => stepsOfEpochs(epochs, count / batch)).sort((a, b) => b - a)
  return Math.max(steps, Math.min(most, STRETCH.ofNext * next, STRETCH.ofFounder * steps))
}
