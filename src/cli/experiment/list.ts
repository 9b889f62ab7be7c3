import { describeCondition } from '../../experiment/report/condition-groups.ts'
import type { Experiment } from '../../experiment/specification/experiment.ts'
import type { CommandContext } from '../command.ts'
import { pad, textWidth } from '../progress/line.ts'
import { loadExperiment, shippedExperiments } from './shipped.ts'

interface Listed {
  name: string
  question: string
  /** What is compared, in the order of the report. */
  arms: readonly string[]
  /** The conditions in words, such as "0%, 10%, 30% downtime". */
  conditions: readonly string[]
  cells: number
  /** The estimated time for all cells, on this machine as busy as it is now. */
  seconds: number
}

/** Prints the built-in experiments: question, arms and time. */
export async function listExperiments({ output, signal }: CommandContext, parallel: number): Promise<void> {
  const { DurationEstimate } = await import('../../experiment/duration.ts')
  const view = await output.taskProgress()
  view.show(() => ['Measuring how long experiments take on this machine'])
  const estimate = new DurationEstimate()
  const listed: Listed[] = []
  try {
    for (const experiment of await Promise.all((await shippedExperiments()).map(name => loadExperiment(name)))) {
      listed.push({ ...summary(experiment), seconds: await estimate.seconds(experiment, parallel, signal) })
    }
  } finally {
    view.stop()
  }
  output.result(listed, () => render(listed, parallel, output.columns ?? Infinity).join('\n'))
}

function summary({ name, question, arms, treatments, seeds }: Experiment): Omit<Listed, 'seconds'> {
  const dimensions = Object.keys(treatments[0]!.conditions)
  const conditions = dimensions.map(dimension => {
    const labels = new Set(treatments.map(treatment => treatment.conditions[dimension]!))
    return describeCondition(dimension, [...labels].join(', '))
  })
  return { name, question, arms, conditions, cells: treatments.length * seeds.length }
}

function render(listed: readonly Listed[], parallel: number, columns: number): string[] {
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
    ...wrapped(
      `Times are estimates for this machine under its current load, with ${cores}. They can be off by a factor of three.`,
      columns,
    ),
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
