import { readFile } from 'node:fs/promises'
import { MurmurError } from '../core/errors.ts'
import { saveFile } from '../core/files/replace-file.ts'
import { failedTo } from '../core/files/storage.ts'
import { isMapping } from '../core/settings/merge.ts'
import { requireVersion } from '../core/stored-formats.ts'
import { type CellRecord, cellRecordSchema } from './cell-record.ts'

/**
 * Writes a cell's record as JSON. Readers see all of it or what was there before.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writeCellRecord(path: string, record: CellRecord): Promise<void> {
  await saveFile(path, `${JSON.stringify(record)}\n`, { what: 'write the record' })
}

/**
 * Reads a cell's record.
 * @throws MurmurError `RECORD_INVALID` if it is damaged, naming the file and the place; `STORAGE_FAILED`
 */
export async function readCellRecord(path: string): Promise<CellRecord> {
  const text = await readFile(path, 'utf8').catch(failedTo('read the record', path))
  const stored = parseJson(path, text)
  if (isMapping(stored)) requireVersion('cell', path, stored.format)
  const result = cellRecordSchema.safeParse(isMapping(stored) ? { format: 1, ...stored } : stored)
  if (result.success) return result.data
  const [issue] = result.error.issues
  throw damaged(path, `${issue?.path.join('.') || 'the whole'}: ${issue?.message}`)
}

function parseJson(path: string, text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw damaged(path, `not JSON: ${(cause as Error).message}`, cause)
  }
}

function damaged(path: string, what: string, cause?: unknown): MurmurError {
  return new MurmurError({
    code: 'RECORD_INVALID',
    message: `Could not use the record ${path}: ${what}; delete it to rerun its cell`,
    details: { path },
    cause,
  })
}
