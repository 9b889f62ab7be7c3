import type { CellRecord, Conditions } from '../cell-record.ts'
import { metricsIn, type Score } from '../score.ts'
import { type ArmResult, summarizeArm } from './arm-result.ts'
import { type Comparison, compareArms } from './comparison.ts'
import { groupByConditions } from './condition-groups.ts'
import type { ReportSpecification } from './report-specification.ts'

/** An experiment's results, as the report and the terminal show them. */
export interface Analysis {
  readonly specification: ReportSpecification
  /** The records in the order of conditions, arms and seeds. */
  readonly records: readonly CellRecord[]
  readonly common: Conditions
  /** Names of the conditions in which groups differ. */
  readonly varying: readonly string[]
  readonly groups: readonly GroupResult[]
}

export interface GroupResult {
  /** The conditions that distinguish this group; empty if there is only one. */
  readonly label: string
  readonly conditions: Conditions
  /** The conditions of `label`. */
  readonly varying: Conditions
  /** The experiment's specification with the units of this group, whose cells may count images where others count tokens. */
  readonly specification: ReportSpecification
  readonly arms: readonly ArmResult[]
  readonly comparisons: readonly Comparison[]
  /** The results by metric. Every group has the same metrics. */
  readonly metrics: readonly MetricResult[]
}

export interface MetricResult extends Score {
  /** The comparisons with the baseline, by this metric in place of the loss. */
  readonly comparisons: readonly Comparison[]
}

/**
 * Analyses records, with the same result for any order.
 * @throws RangeError if the margin is not above 0
 */
export function analyse(planned: ReportSpecification, records: readonly CellRecord[]): Analysis {
  // A run with fewer seeds also reports those that finished earlier.
  const recorded = records.map(({ seed }) => seed).sort((a, b) => a - b)
  const hasShares = records.every(({ samples }) => samples.every(({ metrics }) => !((metrics?.accuracy ?? 0) > 1)))
  const seeds = [...new Set([...planned.seeds, ...recorded])]
  const specification = { ...planned, hasShares, seeds, ...unitsOf(records) }
  const { margin } = specification
  if (margin !== undefined && !(margin > 0)) throw new RangeError(`Expected \`margin\` to be > 0, got ${margin}`)
  const names = [...new Set([...specification.arms, ...records.map(record => record.arm).toSorted()])]
  const { common, varying, groups } = groupByConditions(records, specification.conditions)
  const scores = metricsIn(records, specification)
  const results = groups.map(({ records: own, ...group }): GroupResult => {
    const arms = names.map((name, index) => summarizeArm({ name, index, seeds: specification.seeds }, own))
    // The margin is one of the loss.
    const metrics = scores.map(score => ({
      ...score,
      comparisons: compareArms({ ...specification, margin: undefined }, arms, score),
    }))
    const comparisons = compareArms(specification, arms)
    return { ...group, specification: { ...specification, ...unitsOf(own) }, arms, metrics, comparisons }
  })
  const inOrder = groups.flatMap(group =>
    group.records.toSorted((a, b) => names.indexOf(a.arm) - names.indexOf(b.arm) || a.seed - b.seed),
  )
  return { specification, records: inOrder, common, varying, groups: results }
}

/** Finds what these cells counted, and what they were scored on. */
function unitsOf(
  records: readonly CellRecord[],
): Pick<ReportSpecification, 'countsSteps' | 'countsImages' | 'mixesUnits' | 'isOnTestSet'> {
  const areImages = new Set(records.flatMap(({ data }) => data?.sites[0] ?? []).map(({ classes }) => Boolean(classes)))
  return {
    countsSteps: records.length > 0 && records.every(({ summary }) => summary.countsSteps),
    countsImages: areImages.has(true) && areImages.size === 1,
    mixesUnits: areImages.size > 1,
    isOnTestSet: records.some(({ scored }) => scored?.set === 'test'),
  }
}
