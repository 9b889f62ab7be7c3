import { describeCandidate, tuningDoubts } from '../tuning.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import { formatOf, type Table } from './table.ts'

/** Every candidate of every arm; none without tuning. */
export function tuningTables({ arms, metrics }: GroupResult): Table[] {
  const by = arms.find(arm => arm.tuning)?.tuning?.by
  if (!by) return []
  const format = formatOf(metrics.find(({ name }) => name === by) ?? {})
  const rows = arms.flatMap(arm =>
    (arm.tuning?.candidates ?? []).map(({ value }, i) => ({
      arm,
      cells: [describeCandidate(arm.tuning!, i), format.value(value), i === arm.tuning!.chosen ? 'chosen' : ''],
    })),
  )
  return [
    {
      caption: 'Tuning, on the validation data of a seed of its own',
      titles: ['arm', 'candidate', `final ${by}`, 'choice'],
      rows,
    },
  ]
}

/** A line for each choice, and one for each doubt with all the arms that it concerns. */
export function tuningNotes({ groups }: Analysis): { choices: string[]; warnings: string[] } {
  const tuned = groups.flatMap(({ label, arms }) =>
    arms.flatMap(({ name, tuning }) => (tuning ? [{ name: label ? `${name} (${label})` : name, tuning }] : [])),
  )
  const doubts = tuned.flatMap(({ name, tuning }) => tuningDoubts(tuning).map(doubt => ({ name, doubt })))
  return {
    choices: tuned.map(({ name, tuning }) => `Tuning chose for ${name}: ${describeCandidate(tuning)}`),
    warnings: Array.from(
      Map.groupBy(doubts, ({ doubt }) => doubt),
      ([doubt, arms]) => `Tuning of ${new Intl.ListFormat('en-GB').format(arms.map(({ name }) => name))}: ${doubt}.`,
    ),
  }
}
