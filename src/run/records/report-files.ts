import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import type { RunReport } from '../../core/events/run-report.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { failedTo, ignoreErrno } from '../../core/files/storage.ts'
import { FORMAT_VERSIONS, parseStored } from '../../core/stored-formats.ts'
import { baselineSchema, reportSchema } from './report-schema.ts'

const REPORT = 'report.json'
const BASELINE = 'baseline.json'

export type Baseline = z.output<typeof baselineSchema>

/** Stores a site's measurements, so that they outlive a restart. */
export interface ReportStore {
  readonly baseline: Baseline | undefined
  readonly report: RunReport | undefined
  writeBaseline(baseline: Baseline): Promise<void>
  writeReport(report: RunReport): Promise<void>
}

const ofRun = { run: z.string() }

/** @returns undefined if there is no such file, null if it is damaged */
async function read<T>(path: string, schema: z.ZodType<T>): Promise<T | null | undefined> {
  const bytes = await readFile(path).catch(ignoreErrno('ENOENT', 'ENOTDIR')).catch(failedTo('read', path))
  if (!bytes) return undefined
  return schema.safeParse(parseStored('report', path, new TextDecoder().decode(bytes))).data ?? null
}

/**
 * Reads the report in a run directory; undefined until the run has finished.
 * @throws MurmurError `STORAGE_FAILED`, `FORMAT_TOO_NEW`
 */
export async function readReport(directory: string): Promise<RunReport | undefined> {
  const path = join(directory, REPORT)
  const report = await read(path, reportSchema)
  if (report !== null) return report
  const message = `${path} is damaged or not UTF-8. Copy it from another site, or repeat the training command to measure this site again`
  throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path } })
}

/**
 * Completes a report event, which holds only the first sites.
 * @returns the directory's report if that is about the same model, and else the event
 */
export async function wholeReport(event: RunReport & { omitted: number }, directory: string): Promise<RunReport> {
  // Without a readable file, the event's own sites are shown.
  const stored = event.omitted > 0 ? await readReport(directory).catch(() => undefined) : undefined
  return stored?.model === event.model && stored.sites.length >= event.sites.length + event.omitted ? stored : event
}

/**
 * Reads what a site noted for itself during a run, such as its scores before training.
 * @throws MurmurError `STORAGE_FAILED`, `FORMAT_TOO_NEW`
 */
export async function readBaseline(directory: string, run: string): Promise<ReportStore['baseline']> {
  const baseline = await read(join(directory, BASELINE), baselineSchema.extend(ofRun))
  return baseline?.run === run ? baseline : undefined
}

/**
 * Opens a run directory's report and baseline. Damaged files, and those of another run, count as absent.
 * @throws MurmurError `STORAGE_FAILED`, `FORMAT_TOO_NEW`
 */
export async function openReportStore(directory: string, run: string): Promise<ReportStore> {
  const write = async (name: string, content: object, mode?: number): Promise<void> => {
    const path = join(directory, name)
    const text = `${JSON.stringify({ version: FORMAT_VERSIONS.report, run, ...content })}\n`
    await saveFile(path, text, { mode })
  }
  const report = await read(join(directory, REPORT), reportSchema.extend(ofRun))
  return {
    baseline: await readBaseline(directory, run),
    report: report?.run === run ? reportSchema.parse(report) : undefined,
    writeBaseline: content => write(BASELINE, content, 0o600), // it holds the system message
    writeReport: content => write(REPORT, content),
  }
}
