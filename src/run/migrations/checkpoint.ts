import * as z from 'zod'
import { formatTag } from '../../core/stored-formats.ts'
import { missingReason } from '../records/report-schema.ts'

/** Returns today's tag for that of version 2, which differs only in that it was never hashed in `pieces`. */
export const migrateCheckpointTag = (tag: string): string =>
  tag === 'murmuration-checkpoint-2' ? formatTag('checkpoint') : tag

/**
 * Before checkpoints had a model version, their list of sites said which steps each had missed. A checkpoint does not
 * name its own site, so only that site can build the version from the list.
 */
export const missedSteps = {
  gap: z.object({ from: z.number(), to: z.number(), steps: z.int(), reason: missingReason }).optional(),
}
