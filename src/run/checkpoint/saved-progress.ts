import * as z from 'zod'
import { logCounts } from '../../core/log-counts.ts'
import { modelVersion } from '../../core/model-version.ts'
import { resultSchema } from '../records/event-schema.ts'
import { missingReason } from '../records/report-schema.ts'
import { savedParts } from './part-claims.ts'

const share = z.number().min(0).max(1)

const knownSite = z.object({
  peer: z.string(),
  name: z.string(),
  /** As it last reported; absent for a site that is not paced. */
  done: share.optional(),
  /** Whether it has made its last step. */
  hasFinished: z.boolean(),
  /** Whether the run goes on without it, until it has caught up. */
  isExcused: z.boolean(),
  /** Present if it will not return. One that left has signed that. */
  gone: z.object({ reason: z.enum(['left', 'removed']), signature: z.string().optional() }).optional(),
  /** Written by earlier releases, which had no `modelVersion`. */
  gap: z.object({ from: z.number(), to: z.number(), steps: z.int(), reason: missingReason }).optional(),
})

/** What a checkpoint keeps beside the step, so that a restart neither forgets a site nor starts the clock again. */
export const savedProgress = z.object({
  done: share.optional(),
  steps: z.int().min(1).optional(),
  /** Whether the run ended before its planned end. */
  isCut: z.boolean().optional(),
  /** Share of the run at which early stopping ended it. */
  stoppedAt: share.optional(),
  /** Whether the site trained alone, so that a restart must take the others' parameters. */
  isLeftOut: z.boolean().optional(),
  /** Whether the organizer ended it there instead. */
  isOrdered: z.boolean().optional(),
  sites: z.array(knownSite),
  parts: savedParts.optional(),
  result: resultSchema.optional(),
  modelVersion: modelVersion.optional().catch(undefined),
  /** See `ModelVersionTracker`. */
  unshared: z.number().min(0).optional(),
  /** Only with the best model: its validation loss, by peer id. */
  validation: z.record(z.string(), z.number()).optional(),
  /** With it: the hash of the parameters that were scored, and the losses that stand in for absent sites'. */
  scored: z.object({ model: z.string(), presumed: z.record(z.string(), z.number()) }).optional(),
  /** Present if the checkpoint's parameters are a model that the sites share. */
  version: logCounts.optional(),
  /** Present if they are the common mean of a secure run. */
  generation: z.int().min(0).optional(),
})

export type KnownSite = z.output<typeof knownSite>
export type SavedProgress = z.output<typeof savedProgress>
