import { estimateSeconds } from './duration.ts'
import { describeCondition } from './report/condition-groups.ts'
import { loadExperiment, shippedExperiments } from './specification/load-experiment.ts'

export interface ListedExperiment {
  name: string
  question: string
  /** What is compared, in the order of the report. */
  arms: readonly string[]
  /** The conditions in words, such as "0%, 10%, 30% downtime". */
  conditions: readonly string[]
  cells: number
  /** The estimated time for all cells. */
  seconds: number
}

/** Describes the built-in experiments. @param parallel the number of cells that would run at a time */
export async function listExperiments(parallel: number): Promise<ListedExperiment[]> {
  const experiments = await Promise.all((await shippedExperiments()).map(name => loadExperiment(name)))
  return experiments.map(experiment => {
    const { name, question, arms, treatments, seeds } = experiment
    const conditions = Object.keys(treatments[0]!.conditions).map(dimension => {
      const labels = new Set(treatments.map(treatment => treatment.conditions[dimension]!))
      return describeCondition(dimension, [...labels].join(', '))
    })
    const cells = treatments.length * seeds.length
    return { name, question, arms, conditions, cells, seconds: estimateSeconds(experiment) / parallel }
  })
}
