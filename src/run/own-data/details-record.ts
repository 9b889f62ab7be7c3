import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import type { PersonalDetails } from '../../core/personal-details.ts'
import { replaceFile } from '../../core/replace-file.ts'
import { storageError } from '../../core/storage.ts'
import { FORMAT_VERSIONS, parseStored } from '../../core/stored-formats.ts'

const FILE = 'personal-details.json'

const count = z.int().min(0)
const recordSchema = z.object({
  found: z.record(z.string(), count),
  answers: z.record(z.string(), count).optional(),
  replaced: z.boolean(),
  trainedUnredacted: z.boolean(),
  namesChecked: z.boolean(),
  completed: z.object({ of: count, model: count, base: count.nullable() }).optional(),
})

/**
 * Reads the counts of personal details that the last start in a run directory found in the site's data. Returns
 * undefined if nothing was scanned, as with images or a user's own loop, or if the file cannot be read.
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function readPersonalDetails(directory: string): Promise<PersonalDetails | undefined> {
  const path = join(directory, FILE)
  return recordSchema.safeParse(parseStored('personal-details', path, await readFile(path, 'utf8').catch(() => '')))
    .data
}

/** @throws MurmurError `STORAGE_FAILED` */
export async function writePersonalDetails(directory: string, details: PersonalDetails): Promise<void> {
  const path = join(directory, FILE)
  const text = `${JSON.stringify({ version: FORMAT_VERSIONS['personal-details'], ...details }, null, 2)}\n`
  await replaceFile(path, temporary => writeFile(temporary, text, { mode: 0o600 })).catch((error: unknown) => {
    throw storageError('write', path, error)
  })
}
