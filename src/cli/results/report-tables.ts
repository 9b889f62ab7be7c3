import type { RunReport } from '../../core/events/run-report.ts'
import { allSitesText, reportOverview } from '../../run/records/report-overview.ts'
import { type ReportTable, reportTable } from '../../run/records/report-table.ts'
import { type Comparison, comparisonTables } from '../../tasks/compare/comparison.ts'
import { textsOf } from '../../tasks/compare/comparison-page.ts'
import type { AloneSection } from '../../tasks/facts/report-text.ts'
import { printable } from '../../tasks/format.ts'
import { truncate } from '../terminal/line.ts'
import { pairs, table } from '../terminal/table.ts'

/** The most characters of one text that a terminal shows, counted in columns. The page has all of it. */
const LONGEST = 1000

/** Formats the result of `murmur evaluate` with several models for a terminal: sample answers, then scores. */
export function comparisonText(comparison: Comparison): string {
  const samples = textsOf(comparison).map(texts =>
    pairs(texts.map(([label, text]) => [printable(label), truncate(text, LONGEST)])),
  )
  const tables = comparisonTables(comparison).map(({ heading, titles, rows }) => [
    printable(heading),
    ...table(titles, rows),
  ])
  return [...samples, ...tables].map(lines => lines.join('\n')).join('\n\n')
}

/** Formats a run's report for a terminal. @param self the id of the site that reads it */
export function reportText(report: RunReport, self?: string | null): string {
  const lines = ({ titles, rows, notes }: ReportTable): string[] => [...table(titles, rows), ...notes.map(printable)]
  const heading = "Before -> after training, on each site's own validation data:"
  const overview = reportOverview(report, self)
  const body = overview
    ? [...lines(overview.distribution), '', ...lines(overview.notable), allSitesText(report)]
    : lines(reportTable(report))
  return [heading, ...body].join('\n')
}

export function aloneText({ advice, tables, notes }: AloneSection): string {
  const lines = tables.flatMap(({ heading, titles, rows }) => [heading, ...table(titles, rows)])
  return ['', ...lines, ...[...notes, advice].map(printable)].join('\n')
}
