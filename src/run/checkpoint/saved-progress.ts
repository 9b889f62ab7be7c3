import * as z from 'zod'
import { logCounts } from '../../core/events/log-counts.ts'
import { modelVersion } from '../../core/model/model-version.ts'
import { missedSteps } from '../migrations/checkpoint.ts'
import { resultSchema } from '../records/event-schema.ts'
import { savedShards } from './shard-claims.ts'

const share = z.number().min(0).max(1)

const knownSite = z.object({
  peer: z.string(),
  name: z.string(),
  /** The share of the run that the site last reported as done; absent for a site that is not paced. */
  done: share.optional(),
  /** Whether it has made its last step. */
  hasFinished: z.boolean(),
  /** Whether the run goes on without it, until it has caught up. */
  isExcused: z.boolean(),
  /** Present if the site will not return. A site that left has signed its leaving. */
  gone: z.object({ reason: z.enum(['left', 'removed']), signature: z.string().optional() }).optional(),
  ...missedSteps,
})

/** What a checkpoint stores beside the step, so that a restart neither forgets a site nor starts the clock again. */
export const savedProgress = z.object({
  done: share.optional(),
  steps: z.int().min(1).optional(),
  /** The plan of a user's own loop, if `steps` is another site's longer one. */
  ownSteps: z.int().min(1).optional(),
  /** Whether the run ended before its planned end. */
  isCut: z.boolean().optional(),
  /** The share of the run at which early stopping ended it. */
  stoppedAt: share.optional(),
  /** Whether the site trained alone, so that a restart must take the others' parameters. */
  isLeftOut: z.boolean().optional(),
  /** Whether it was the organizer, and not early stopping, that ended the run at `stoppedAt`. */
  isOrdered: z.boolean().optional(),
  sites: z.array(knownSite),
  parts: savedShards.optional(),
  result: resultSchema.optional(),
  modelVersion: modelVersion.optional().catch(undefined),
  /** The number of this site's steps that no exchange has carried yet. See `ModelVersionTracker`. */
  unshared: z.number().min(0).optional(),
  /** The model's validation loss, by peer id. Only the best model has it. */
  validation: z.record(z.string(), z.number()).optional(),
  /**
   * The hash of the parameters that were scored, and the losses that stand in for absent sites'. Only the best model
   * has it. `isStart` marks the model that the run began with. `candidate` is the name under which the hosts of a
   * split model have each stored their own shards.
   */
  scored: z
    .object({
      model: z.string(),
      presumed: z.record(z.string(), z.number()),
      isStart: z.literal(true).optional(),
      candidate: z.string().optional(),
    })
    .optional(),
  /** Present if the checkpoint's parameters are a model that the sites share. */
  version: logCounts.optional(),
})

export type KnownSite = z.output<typeof knownSite>
export type SavedProgress = z.output<typeof savedProgress>
