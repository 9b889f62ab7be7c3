import { isErrorCode } from '../../../core/errors.ts'
import { type DataFile, type ReadSettings, readRawRecords } from './data-file.ts'

interface DividedFiles {
  /** All files, before any were set aside. */
  all: readonly DataFile[]
  files: readonly DataFile[]
  validation?: readonly DataFile[] | undefined
}

/** The rows in splits that serve neither training nor validation. A plain text counts as one. */
export async function rowsSetAside(
  { all, files, validation = [] }: DividedFiles,
  settings: ReadSettings,
): Promise<number> {
  const uses = Map.groupBy([...files, ...validation], ({ path }) => path)
  let rows = 0
  for (const file of all) {
    const used: (string | undefined)[] = uses.get(file.path)?.map(({ split }) => split) ?? []
    if (used.includes(undefined)) continue
    if (!file.splits) rows += file.format === 'text' ? 1 : await countRows(file, settings)
    for (const [split, count] of Object.entries(file.splits ?? {})) if (!used.includes(split)) rows += count
  }
  return rows
}

/** Counts a file's rows up to the first broken one, which must not stop a run that does not use the file. */
async function countRows(file: DataFile, settings: ReadSettings): Promise<number> {
  let rows = 0
  try {
    for await (const _ of readRawRecords(file, settings)) rows++
  } catch (error) {
    if (!isErrorCode(error, 'DATA_INVALID')) throw error
  }
  return rows
}
