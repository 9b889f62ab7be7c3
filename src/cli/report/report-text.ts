import type { RunReport } from '../../core/run-report.ts'
import { reportTable } from '../../peer/records/report-table.ts'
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
