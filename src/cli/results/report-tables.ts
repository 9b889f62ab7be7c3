import type { RunReport } from '../../core/events/run-report.ts'
import { allSitesText, reportOverview } from '../../run/records/report-overview.ts'
import { type ReportTable, reportTable } from '../../run/records/report-table.ts'
import { type AloneSection, caveatsOf } from '../../tasks/facts/report-text.ts'
import { printable } from '../../tasks/format.ts'
import { table } from '../terminal/table.ts'

/** Formats a run's report for a terminal. @param self the id of the site that reads it */
export function reportText(report: RunReport, self?: string | null): string {
  const lines = ({ titles, rows, notes }: ReportTable): string[] => [...table(titles, rows), ...notes.map(printable)]
  const heading = "Before -> after training, on each site's own validation data:"
  const overview = reportOverview(report, self)
  const body = overview
    ? [...lines(overview.distribution), '', ...lines(overview.notable), allSitesText(report)]
    : lines(reportTable(report))
  return [heading, ...body, ...caveatsOf(report)].join('\n')
}

export function aloneText({ advice, tables, notes }: AloneSection): string {
  const lines = tables.flatMap(({ heading, titles, rows }) => [heading, ...table(titles, rows)])
  return ['', ...lines, ...[...notes, advice].map(printable)].join('\n')
}
