import { join } from 'node:path'
import * as z from 'zod'
import type { PersonalDetails } from '../../core/events/personal-details.ts'
import { readOptional, writeStored } from '../../core/files/stored-json.ts'

const FILE = 'personal-details.json'

const count = z.int().min(0)
const recordSchema = z.object({
  found: z.record(z.string(), count),
  answers: z.record(z.string(), count).optional(),
  replaced: z.boolean(),
  trainedUnredacted: z.boolean(),
  namesChecked: z.boolean(),
  completed: z.object({ of: count, model: count, base: count.nullable() }).optional(),
  runs: z.object({ last: z.string(), unredacted: z.array(z.string()) }).optional(),
})

export interface DetailsRecord extends PersonalDetails {
  /**
   * The id of the run that the counts are of, and those of the directory's runs whose models have learned from the
   * originals. A later round may go on from any of them, or from none.
   */
  runs?: { last: string; unredacted: string[] } | undefined
}

/**
 * Reads the counts of personal details that the last start in a run directory found in the site's data. Returns
 * undefined if nothing was scanned, as with images or a user's own loop, or if the file cannot be read.
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function readPersonalDetails(directory: string): Promise<DetailsRecord | undefined> {
  return await readOptional('personal-details', join(directory, FILE), recordSchema)
}

/** @throws MurmurError `STORAGE_FAILED` */
export async function writePersonalDetails(directory: string, details: DetailsRecord): Promise<void> {
  await writeStored('personal-details', join(directory, FILE), details, 0o600)
}
