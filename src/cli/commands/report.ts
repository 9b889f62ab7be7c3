import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { MurmurError } from '../../core/errors.ts'
import { storageError } from '../../core/storage.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { requireNothing } from '../require-nothing.ts'

interface ReportOptions {
  html?: string | true
  force?: boolean
}

export function addReport(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'report',
    summary: 'Show what each site gained from a finished run',
    description:
      'Each site measures the starting and the final model on its own validation data, and shares only the numbers. This prints them from the run directory of any site; it needs no data and no network.',
    examples: [
      ['murmur report runs/lab-a', 'Print the table, one row for each site'],
      ['murmur report runs/lab-a --html report.html', 'Write one file with curves, to send to a colleague'],
    ],
  })
    .argument('<run>', 'Run directory')
    .option('--html [file]', 'Write a page without any example text (default: report.html)')
    .option('--force', 'Overwrite that file')
    .action(run(showReport))
}

async function showReport(
  { output, signal }: CommandContext,
  { html, force }: ReportOptions,
  path: string,
): Promise<void> {
  const { readRunSpecification, runPaths } = await import('../../peer/checkpoint/run-directory.ts')
  const { readReport } = await import('../../peer/report/report-files.ts')
  const { reportText } = await import('../report/report-text.ts')
  const report = await readReport(path)
  const specification = await readRunSpecification(runPaths(path))
  if (!report) {
    const message = specification
      ? `${path} has no report yet. It is written when the run ends: let it finish, or repeat its start, join or train command`
      : `${path} is not a run directory. Pass the directory that start, join or train printed`
    throw new MurmurError({ code: 'USAGE', message, details: { path } })
  }
  if (html === undefined)
    return output.result(report, () => `Model ${report.model.slice(0, 16)}\n${reportText(report)}`)
  const file = html === true ? 'report.html' : html
  if (!force) await requireNothing(file)
  const { reportPage } = await import('../report/report-page.ts')
  const { runTimes } = await import('../report/run-times.ts')
  const { shareableArms } = await import('../compare/arm-store.ts')
  const own = {
    times: await runTimes(path, report.model, signal),
    arms: specification && (await shareableArms(path, specification, report.model)),
  }
  await writeFile(file, reportPage(report, specification, own)).catch((error: unknown) => {
    throw storageError('write', file, error)
  })
  output.result(report, () => `Wrote ${file}`)
}
