import type { ConductedExperiment } from '../../experiment/conduct-experiment.ts'
import { describePair, type Fidelity } from '../../experiment/fidelity/fidelity.ts'
import { formatPercent } from '../../tasks/format.ts'
import { table, tableWithin } from '../terminal/table.ts'

/** The most figures that are named in the terminal. The report has all. */
const MOST_FIGURES = 4

/** Writes an experiment's question, its answer, a table and where its files are. */
export function resultLines({ result, summary }: ConductedExperiment, columns: number): string[] {
  const { question, answer, fidelity = [], figures, report } = result
  return [
    question,
    answer,
    '',
    ...(summary
      ? [`${summary.caption}:`, ...tableWithin(columns, summary.titles, summary.rows)]
      : table(FIDELITY_TITLES, fidelity.map(fidelityRow))),
    '',
    ...(summary?.scored ? [`Scored on ${summary.scored}.`] : []),
    ...(summary ? [...summary.waits, ...summary.choices] : []),
    ...figures.slice(0, MOST_FIGURES).map(path => `Figure: ${path}`),
    `Report: ${report}`,
  ]
}

const FIDELITY_TITLES = [
  'arm',
  'seed',
  'loss at equal tokens',
  'loss at equal time',
  'time for all tokens, real / simulated',
  'time to target, real / simulated',
  'within tolerance',
]

function fidelityRow({ arm, seed, lossByTokens, lossByTime, duration, toTarget, within }: Fidelity): string[] {
  return [
    arm,
    `${seed}`,
    share(lossByTokens.relative),
    share(lossByTime.relative),
    describePair(duration),
    toTarget ? describePair(toTarget) : '-',
    within ? 'yes' : 'no',
  ]
}

/** Formats a relative difference, which is NaN for curves that do not overlap in time. */
function share(relative: number): string {
  return Number.isNaN(relative) ? '-' : formatPercent(relative)
}
