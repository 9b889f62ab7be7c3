import type { RunReport } from '../../core/run-report.ts'
import { NOT_COMPARED, reportTable } from '../../run/records/report-table.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { commandName } from '../command.ts'
import { printable } from '../progress/line.ts'
import { table } from '../table.ts'

export const SHARED_ROWS =
  'Not checked: whether another site trained on the same examples, which would overstate the scores.'

/** What no site can know of a report. */
export const caveatsOf = ({ sites }: RunReport): string[] => (sites.length > 1 ? [SHARED_ROWS] : [])

export function reportText(report: RunReport): string {
  const { titles, rows, notes } = reportTable(report)
  const heading = "Before -> after training, on each site's own validation data:"
  return [heading, ...table(titles, rows), ...notes.map(printable), ...caveatsOf(report)].join('\n')
}

/** A site's comparison of the run's model with training alone. */
export interface AloneSection {
  site?: string
  advice: string
  tables: { heading: string; titles: string[]; rows: string[][] }[]
  notes: string[]
}

export function aloneText({ advice, tables, notes }: AloneSection): string {
  const lines = tables.flatMap(({ heading, titles, rows }) => [heading, ...table(titles, rows)])
  return ['', ...lines, ...[...notes, advice].map(printable)].join('\n')
}

/** With the command that would compare it. Undefined for a run of one site. */
export function notComparedText(
  { sites }: RunReport,
  run: RunSpecification | undefined,
  directory: string,
): string | undefined {
  if (sites.length < 2) return undefined
  const murmur = commandName()
  let how = `${murmur} train with the same data and settings, then ${murmur} evaluate on both directories`
  if (run?.base) how = `${murmur} compare "${directory}"`
  if (run?.model.kind === 'external')
    how = `murmur_mesh.compare(build, train, scores, ${JSON.stringify(directory)}, steps)`
  return `${NOT_COMPARED} To find out: ${printable(how)}`
}
