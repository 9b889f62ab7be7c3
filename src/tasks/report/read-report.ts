import { MurmurError } from '../../core/errors.ts'
import type { RunReport } from '../../core/events/run-report.ts'
import { chosenRun } from '../../run/checkpoint/continued-run.ts'
import { innerDirectoryHint } from '../../run/checkpoint/inner-directory.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { currentRound, undoneFolder } from '../../run/checkpoint/stored-rounds.ts'
import { algorithmsOf } from '../../run/migrations/masked-run.ts'
import { demoComparisonText, readDemoComparison } from '../../run/records/demo-comparison.ts'
import { readReport } from '../../run/records/report-files.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { armPath, mayShareArms, readArms, readLoopComparison } from '../compare/arm-store.ts'
import { type AloneSection, partnersText } from '../facts/report-text.ts'
import { runTimes } from '../facts/run-facts.ts'
import { readProtection, type SiteProtection } from '../facts/site-protection.ts'
import { statementOf } from '../facts/statement.ts'
import { writePage } from '../output-files.ts'
import { reportPage } from './report-page.ts'

/** A finished run's report, with what this site can add to it. */
export interface SiteReport {
  path: string
  report: RunReport
  specification: RunSpecification | undefined
  protection: SiteProtection | undefined
  statement: ReturnType<typeof statementOf> | undefined
  /** The comparison with training alone, by `murmur compare` or a loop, or else the demo's. */
  arms: AloneSection | undefined
  demo: string | undefined
  partners: string | undefined
}

/** @throws MurmurError `USAGE` if the directory has no report */
export async function readRunReport(
  given: string,
  audience: { isInternal: boolean },
  signal: AbortSignal,
): Promise<SiteReport> {
  const path = await chosenRun(given)
  const report = await readReport(path)
  const specification = await readRunSpecification(runPaths(path))
  if (!report)
    throw new MurmurError({ code: 'USAGE', message: await whyNoReport(path, specification), details: { path } })
  const { model } = report
  const arms = (await readArms(path, model)) ?? (await readLoopComparison(armPath(path, 'loop.json'), model))
  const compared = await readDemoComparison(path, model)
  const protection = specification && (await readProtection(path, specification, report, signal))
  const statement = protection && statementOf(protection, audience)
  const demo = compared && demoComparisonText(compared)
  return { path, report, specification, protection, statement, arms, demo, partners: partnersText(report, protection) }
}

/** Says so if the directory does not offer the model of its report, as after `murmur adopt`. */
export async function notCurrentText({ path, report, specification }: SiteReport): Promise<string | undefined> {
  const subject = `This is the report of round ${specification?.round ?? 1}`
  if (await undoneFolder(path)) return `${subject}, which is undone`
  const current = await currentRound(path)
  if (!current || current.model === report.model || current.directory === runPaths(path).root) return undefined
  return `${subject}. The current model is that of round ${current.round}, in ${current.directory}`
}

async function whyNoReport(path: string, specification: RunSpecification | undefined): Promise<string> {
  const inner = innerDirectoryHint(path)
  if (inner) return `${path} has no report of its own: ${inner}`
  if (!specification) return `${path} is not a run directory. Pass the directory that start, join or train printed`
  const current = await currentRound(path)
  const earlier =
    current && current.directory !== runPaths(path).root ? `. The last finished round is in ${current.directory}` : ''
  return `${path} has no report yet. It is written when the run ends: let it finish, or repeat its start, join or train command. A site that has left or was removed gets none${earlier}`
}

export async function writeReportPage(
  file: string,
  { path, report, specification, protection, arms, ...texts }: SiteReport,
  access: { isPrivate: boolean },
  signal: AbortSignal,
): Promise<void> {
  const own = {
    ...texts,
    self: protection?.id,
    algorithms: specification && (await algorithmsOf(path, specification)),
    times: await runTimes(path, report.model, signal),
    arms: specification && (await mayShareArms(path, specification)) ? arms : undefined,
  }
  await writePage(file, reportPage(report, specification, own), access)
}
