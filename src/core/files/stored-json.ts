import { readFile } from 'node:fs/promises'
import type * as z from 'zod'
import { MurmurError } from '../errors.ts'
import { FORMAT_VERSIONS, parseStored, type StoredFormat } from '../stored-formats.ts'
import { saveFile } from './replace-file.ts'
import { readIfPresent } from './storage.ts'

/**
 * Reads and validates a versioned JSON file.
 * @returns undefined if there is no such file
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readStored<T>(format: StoredFormat, path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  const text = await readIfPresent(path)
  if (text === undefined) return undefined
  const { data } = schema.safeParse(parseStored(format, path, text.replace(/^\uFEFF/, '')))
  if (data !== undefined) return data
  const message = `${path} is damaged: restore it from a backup, or delete it`
  throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
}

/**
 * Reads a versioned JSON file that its reader can do without.
 * @returns undefined if the file is missing, unreadable or damaged
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function readOptional<T>(
  format: StoredFormat,
  path: string,
  schema: z.ZodType<T>,
): Promise<T | undefined> {
  return schema.safeParse(parseStored(format, path, await readFile(path, 'utf8').catch(() => ''))).data
}

/** Replaces a JSON file atomically. @throws MurmurError `STORAGE_FAILED` */
export async function writeStored(format: StoredFormat, path: string, content: object, mode?: number): Promise<void> {
  const text = `${JSON.stringify({ version: FORMAT_VERSIONS[format], ...content }, null, 2)}\n`
  await saveFile(path, text, { mode })
}
