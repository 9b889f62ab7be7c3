import type { Command } from 'commander'
import { MurmurError } from '../../core/errors.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { requireNothing } from '../require-nothing.ts'
import { writePage } from '../write-page.ts'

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
  const path = await (await import('../../run/checkpoint/continued-run.ts')).chosenRun(given)
  const { readRunSpecification, runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const { readReport } = await import('../../run/records/report-files.ts')
  const { aloneText, notComparedText, partnersText, reportText } = await import('../report/report-text.ts')
  const report = await readReport(path)
  const specification = await readRunSpecification(runPaths(path))
  if (!report) {
    const { innerDirectoryHint } = await import('../../run/checkpoint/inner-directory.ts')
    const inner = innerDirectoryHint(path)
    if (inner)
      throw new MurmurError({ code: 'USAGE', message: `${path} has no report of its own: ${inner}`, details: { path } })
    const { currentRound } = await import('../../run/checkpoint/stored-rounds.ts')
    const current = specification && (await currentRound(path))
    const earlier =
      current && current.directory !== runPaths(path).root ? `. The last finished round is in ${current.directory}` : ''
    const message = specification
      ? `${path} has no report yet. It is written when the run ends: let it finish, or repeat its start, join or train command${earlier}`
      : `${path} is not a run directory. Pass the directory that start, join or train printed`
    throw new MurmurError({ code: 'USAGE', message, details: { path } })
  }
  const { armPath, mayShareArms, readArms } = await import('../compare/arm-store.ts')
  const { readLoopComparison } = await import('../compare/loop-comparison.ts')
  const arms =
    (await readArms(path, report.model)) ?? (await readLoopComparison(armPath(path, 'loop.json'), report.model))
  const { demoComparisonText, readDemoComparison } = await import('../../run/records/demo-comparison.ts')
  const compared = await readDemoComparison(path, report.model)
  const demo = compared && demoComparisonText(compared)
  const { readProtection } = await import('../report/site-protection.ts')
  const { statementOf, statementText } = await import('../report/statement.ts')
  const protection = specification && (await readProtection(path, specification, report, signal))
  const result = { ...report, ...(internal && protection && { protection }) }
  const statement = protection && statementOf(protection, { isInternal: internal || html === undefined })
  const partners = partnersText(report, protection)
  if (html === undefined) {
    const alone = arms
      ? aloneText(arms)
      : (demo ?? notComparedText(report, specification, { directory: path, self: protection?.id }))
    return output.result(result, () =>
      [
        `Model ${report.model.slice(0, 16)}`,
        reportText(report, protection?.id),
        partners ?? [],
        alone ?? [],
        statement ? statementText(statement) : [],
      ]
        .flat()
        .join('\n'),
    )
  }
  const file = html === true ? 'report.html' : html
  if (!force) await requireNothing(file)
  const { reportPage } = await import('../report/report-page.ts')
  const { runTimes } = await import('../report/run-times.ts')
  const { algorithmsOf } = await import('../../run/migrations/masked-run.ts')
  const own = {
    statement,
    partners,
    demo,
    self: protection?.id,
    algorithms: specification && (await algorithmsOf(path, specification)),
    times: await runTimes(path, report.model, signal),
    arms: specification && (await mayShareArms(path, specification)) ? arms : undefined,
  }
  await writePage(file, reportPage(report, specification, own), { isPrivate: Boolean(internal) })
  output.result(result, () => `Wrote ${file}`)
}
