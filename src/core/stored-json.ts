import { writeFile } from 'node:fs/promises'
import type * as z from 'zod'
import { MurmurError } from './errors.ts'
import { replaceFile } from './replace-file.ts'
import { readIfPresent, storageError } from './storage.ts'
import { FORMAT_VERSIONS, parseStored, type StoredFormat } from './stored-formats.ts'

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

/** Replaces a JSON file atomically. @throws MurmurError `STORAGE_FAILED` */
export async function writeStored(format: StoredFormat, path: string, content: object, mode?: number): Promise<void> {
  const text = `${JSON.stringify({ version: FORMAT_VERSIONS[format], ...content }, null, 2)}\n`
  await replaceFile(path, temporary => writeFile(temporary, text, { flush: true, mode })).catch((error: unknown) => {
    throw storageError('write', path, error)
  })
}
