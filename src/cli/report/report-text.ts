import type { RunReport } from '../../core/run-report.ts'
import { reportTable } from '../../peer/records/report-table.ts'
import { printable } from '../progress/line.ts'
import { table } from '../table.ts'

export function reportText(report: RunReport): string {
  const { titles, rows, notes } = reportTable(report)
  const heading = "Before -> after training, on each site's own validation data:"
  return [heading, ...table(titles, rows), ...notes.map(printable)].join('\n')
}
