import type { ConductedExperiment } from '../../experiment/conduct-experiment.ts'
import { describePair, type Fidelity } from '../../experiment/fidelity/fidelity.ts'
import type { ListedExperiment } from '../../experiment/list-experiments.ts'
import { formatPercent } from '../../tasks/format.ts'
import { pad, textWidth } from '../terminal/line.ts'
import { table, tableWithin } from '../terminal/table.ts'

/** Writes the question, arms and time of each built-in experiment. */
export function listLines(listed: readonly ListedExperiment[], parallel: number, columns: number): string[] {
  const width = Math.max(...listed.map(({ name }) => name.length)) + 2
  const rows = listed.flatMap(({ name, question, arms, conditions, seconds }) => {
    const under = conditions.length > 0 ? ` Conditions: ${conditions.join('; ')}.` : ''
    const beside = [question, `About ${roughly(seconds)}. Compares ${arms.join('; ')}.${under}`]
    const lines = beside.flatMap(text => wrapped(text, Math.max(20, columns - width)))
    return [...lines.map((line, i) => pad(i === 0 ? name : '', width) + line), '']
  })
  const cores = parallel === 1 ? 'one cell at a time' : `${parallel} cells at a time`
  return [
    ...rows,
    'Begin with quick-comparison.',
    ...wrapped(`Times are estimates for an AMD EPYC, with ${cores}. They can be off by a factor of three.`, columns),
  ]
}

/** Formats an estimate, such as "20 min", with one significant digit, or two from ten on. */
function roughly(seconds: number): string {
  const [value, unit] = seconds < 90 ? [seconds, 's'] : seconds < 5400 ? [seconds / 60, 'min'] : [seconds / 3600, 'h']
  return `${Number(value.toPrecision(value < 10 ? 1 : 2))} ${unit}`
}

function wrapped(text: string, columns: number): string[] {
  const lines: string[] = []
  for (const word of text.split(' ')) {
    const longer = `${lines.at(-1)} ${word}`
    if (lines.length === 0 || textWidth(longer) > columns) lines.push(word)
    else lines[lines.length - 1] = longer
  }
  return lines
}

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
