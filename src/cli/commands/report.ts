import type { Command } from 'commander'
import { requireNothing } from '../../tasks/output-files.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

interface ReportOptions {
  html?: string | true
  force?: boolean
  internal?: boolean
}

export function addReport(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'report',
    summary: 'Show what each site gained from a finished run',
    description:
      'Each site measures the starting and the final model on its own validation data, and shares only the numbers. This prints them from the run directory of any site; it needs no data and no network. It ends with a statement of how this site protected its data, and who received what.',
    examples: [
      ['murmur report runs/lab-a', 'Print the table, one row for each site'],
      ['murmur report runs/lab-a --html report.html', 'Write one file with curves, to send to a colleague'],
      ['murmur report runs/lab-a --html --internal', 'Write it for your own data protection officer'],
    ],
  })
    .argument('<run>', 'Run directory')
    .option('--html [file]', 'Write a page without any example text (default: report.html)')
    .option(
      '--internal',
      "Add this site's whole data protection statement to --html or --json; keep that output within your organization",
    )
    .option('--force', 'Overwrite the file of --html')
    .action(run(showReport))
}

async function showReport(
  { output, signal }: CommandContext,
  { html, force, internal = false }: ReportOptions,
  given: string,
): Promise<void> {
  const { notCurrentText, readRunReport, writeReportPage } = await import('../../tasks/report/read-report.ts')
  const read = await readRunReport(given, { isInternal: internal || html === undefined }, signal)
  const { path, report, specification, protection, arms, demo, partners, statement } = read
  const notCurrent = await notCurrentText(read)
  if (notCurrent) output.warn(notCurrent)
  const result = { ...report, ...(internal && protection && { protection }) }
  if (html !== undefined) {
    const file = html === true ? 'report.html' : html
    if (!force) await requireNothing(file)
    await writeReportPage(file, read, { isPrivate: internal }, signal)
    return output.result(result, () => `Wrote ${file}`)
  }
  const { aloneText, reportText } = await import('../results/report-tables.ts')
  const { caveatsOf, notComparedText } = await import('../../tasks/facts/report-text.ts')
  const { statementText } = await import('../../tasks/facts/statement.ts')
  const { lastStartText } = await import('../results/last-start.ts')
  const self = protection?.id
  const alone = arms ? aloneText(arms) : (demo ?? notComparedText(report, specification, { directory: path, self }))
  const parts = [`Model ${report.model.slice(0, 16)}`, reportText(report, self), ...caveatsOf(report), partners, alone]
  if (!output.json) parts.push(await lastStartText(read, signal))
  output.result(result, () => [...parts, statement && statementText(statement)].filter(Boolean).join('\n'))
}
