import { writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceFile } from '../../core/files/replace-file.ts'
import { makeDirectory, storageError, syncDirectory } from '../../core/files/storage.ts'
import type { CellRecord } from '../cell-record.ts'
import { svgFile } from '../figure/drawing.ts'
import { type Analysis, analyse, type GroupResult } from './analysis.ts'
import { answer } from './answer.ts'
import { recordsCsv, sitesCsv, summaryCsv } from './csv.ts'
import { acrossFigures, type Figure, groupFigures, mainFigureId } from './figures.ts'
import { summaryRows } from './group-tables.ts'
import { type PageFigure, page } from './page.ts'
import type { ReportSpecification } from './report-specification.ts'
import { describeScored, failureWarnings, setupWarnings } from './setup-notes.ts'
import { tuningNotes } from './tuning-notes.ts'
import { waitNotes } from './wait-notes.ts'

export interface ReportInit {
  specification: ReportSpecification
  /** The records of all cells that have run, in any order. */
  records: readonly CellRecord[]
  /** The copies of the averaging rules that the specification's text names. @default none */
  rules?: readonly { path: string; content: Uint8Array }[]
}

/** Texts by path within the report's folder. The same records give the same bytes. */
export type ReportFiles = ReadonlyMap<string, string>

const FIGURES = 'figures'
const FILE_WIDTH = 720

/**
 * Writes `report.html`, `figures/*.svg`, `records.csv`, `summary.csv`, `sites.csv`, `cells.json`, `specification.yaml` and its `rules/`. Replaces all of them
 * or, if the disk is full, none.
 * @returns the path of report.html
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writeReport(directory: string, init: ReportInit): Promise<string> {
  const rules = new Map(init.rules?.map(({ path, content }) => [path, content]))
  const files = [...rules, ...renderReport(init)].map(([name, content]) => ({ path: join(directory, name), content }))
  const folders = new Set([directory, join(directory, FIGURES), ...files.map(({ path }) => dirname(path))])
  try {
    for (const folder of folders) await makeDirectory(folder)
    await replaceAll(files)
    for (const folder of folders) await syncDirectory(folder)
  } catch (error) {
    throw storageError('write the report', directory, error)
  }
  return join(directory, 'report.html')
}

/** Writes all files under temporary names before it renames the first one. */
async function replaceAll([first, ...rest]: readonly { path: string; content: string | Uint8Array }[]): Promise<void> {
  if (!first) return
  await replaceFile(first.path, async temporary => {
    await writeFile(temporary, first.content, { flush: true })
    await replaceAll(rest)
  })
}

/** The files of a report, without writing them. */
export function renderReport({ specification, records }: ReportInit): ReportFiles {
  const analysis = analyse(specification, records)
  const prefixes = filePrefixes(analysis.groups)
  const groups = analysis.groups.map(result => ({
    result,
    figures: placed(prefixes.get(result)!, groupFigures(result)),
  }))
  const across = placed('across', acrossFigures(analysis))
  const figures = [...across, ...groups.flatMap(group => group.figures)]
  return new Map([
    ...figures.map(({ path, draw }): [string, string] => [path, svgFile(draw(FILE_WIDTH))]),
    ['records.csv', recordsCsv(analysis)],
    ['summary.csv', summaryCsv(analysis)],
    ['sites.csv', sitesCsv(analysis)],
    ['cells.json', cellsJson(analysis)],
    ['specification.yaml', specification.text],
    // Written last and renamed first, so that the page is never older than the files it links to.
    ['report.html', page(analysis, { across, groups })],
  ])
}

function placed(prefix: string, figures: readonly Figure[]): PageFigure[] {
  // A metric may be named "../f1", or differ from another only in case.
  const slugs = figures.map(({ id }) => slug(id))
  const names = slugs.map((name, i) => (slugs.indexOf(name) < i ? `${name}_${i}` : name))
  return figures.map((figure, i) => ({
    ...figure,
    path: `${FIGURES}/${[prefix, names[i]].filter(part => part !== '').join('-')}.svg`,
  }))
}

/** Returns a distinct prefix for each group, even if labels differ only in characters that file names leave out. */
function filePrefixes(groups: readonly GroupResult[]): Map<GroupResult, string> {
  const slugs = groups.map(group => slug(group.label))
  const unique = new Set(slugs).size === slugs.length
  return new Map(groups.map((group, i) => [group, unique ? slugs[i]! : `${i + 1}-${slugs[i]}`]))
}

/** Writes the records as JSON with one cell a line, so that two reports can be diffed. */
function cellsJson({ records }: Analysis): string {
  return `[\n${records.map(record => JSON.stringify(record)).join(',\n')}\n]\n`
}

/** The answer and the results in a few columns, for a terminal. */
export function renderSummary(
  init: ReportInit,
): { answer: string; scored: string; waits: string[]; figures: string[]; records: readonly CellRecord[] } & ReturnType<
  typeof summaryRows
> &
  ReturnType<typeof tuningNotes> {
  const analysis = analyse(init.specification, init.records)
  const { choices, warnings } = tuningNotes(analysis)
  return {
    records: analysis.records,
    answer: answer(analysis),
    scored: describeScored(analysis.records),
    waits: waitNotes(analysis),
    figures: mainFigures(analysis),
    ...summaryRows(analysis),
    choices,
    warnings: [...failureWarnings(analysis), ...setupWarnings(analysis), ...warnings],
  }
}

/** Paths of the curves of what the experiment measures, one for each condition. */
function mainFigures({ groups, specification }: Analysis): string[] {
  const wanted = mainFigureId(specification)
  return [...filePrefixes(groups)].flatMap(
    ([group, prefix]) => placed(prefix, groupFigures(group)).find(({ id }) => id === wanted)?.path ?? [],
  )
}

/** Turns a label such as "churn 10%, data dirichlet(0.1)" into part of a file's name. */
function slug(label: string): string {
  return label
    .toLowerCase()
    .replaceAll(/[^a-z0-9.]+/g, '-')
    .replaceAll(/^[-.]+|[-.]+$/g, '')
}
