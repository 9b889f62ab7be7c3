import * as z from 'zod'
import { accountSchema } from '../../core/events/account.ts'
import type { SiteDelivery } from '../../core/events/delivery.ts'
import { INCIDENTS, type RunReport } from '../../core/events/run-report.ts'
import { MOST_AWAITED, type Wait } from '../../core/events/wait.ts'
import { MAX_SHARDS } from '../../core/model/layout.ts'

export const MOST_METRICS = 8
export const MOST_POINTS = 64
export const MOST_SITES = 1024
export const METRIC_NAME = /^[\w@][\w@./ -]{0,31}$/

export const missingReason = z.enum([
  'absent',
  'late',
  'slow',
  'stopped-early',
  'not-averaged',
  'differs',
  'apart',
  'left',
  'removed',
])

/** A measured number. It is bounded, so that sums and chart axes of other sites' numbers stay finite. */
export const measured = z.number().min(-1e30).max(1e30)

export const modelHash = z.string().regex(/^[0-9a-f]{64}$/)

const count = z.int().min(0)
const share = z.number().min(0).max(1)
const label = z.string().regex(/^\P{C}{1,128}$/u)

const duration = z.number().min(0).max(1e12)

export const namedSite = z.object({ peer: label, name: label })

export const shardName = z.string().regex(/^(trunk|(stage|slice|expert)-\d{1,4})$/)

export const shardResults = z
  .array(
    z.object({ name: shardName, version: count, steps: count, hash: modelHash.nullable(), host: namedSite.nullable() }),
  )
  .max(MAX_SHARDS)
  .readonly()

export const waitSchema = z.object({
  reason: z.enum(['away', 'behind', 'quorum', 'secure-group', 'link']),
  sites: z.array(namedSite).max(MOST_AWAITED).readonly(),
  more: count.optional(),
  delivered: share.optional(),
  waitedMs: duration,
  limitMs: duration.optional(),
}) satisfies z.ZodType<Wait>

export const deliverySchema = z.object({
  density: share,
  period: z.number().min(0).max(1e12),
  delivered: share,
  lateSteps: z.number().min(0).max(1e12).optional(),
  takesMerged: z.boolean().optional(),
  limit: z.enum(['none', 'processor', 'link']),
  limitedBy: label.optional(),
  isLow: z.boolean(),
}) satisfies z.ZodType<SiteDelivery>

export const criterionSchema = z.object({
  name: z.string().regex(METRIC_NAME),
  isHigherBetter: z.literal(true).optional(),
  isStrict: z.literal(true).optional(),
})

export const metricNames = z.array(z.string().regex(METRIC_NAME)).max(256)

export const scoreSchema = z.object({
  loss: measured.nullable(),
  exactMatch: share.nullable(),
  count: count.nullable(),
  generated: count.optional(),
  foreignLabels: share.optional(),
  withoutExpert: z.object({ loss: measured, exactMatch: share.nullable() }).optional(),
  metrics: z.record(z.string().regex(METRIC_NAME), measured).refine(all => Object.keys(all).length <= MOST_METRICS),
})

export const loggedSchema = z
  .record(z.string().regex(METRIC_NAME), z.tuple([measured, measured]))
  .refine(all => Object.keys(all).length <= MOST_METRICS)

export const incidentSchema = z.object({ kind: z.enum(INCIDENTS), step: count })

export const guaranteeSchema = z.object({ epsilon: measured.min(0).nullable(), delta: share.nullable() })

const bestSchema = z.object({
  model: modelHash,
  step: count,
  loss: measured.nullable(),
  finalLoss: measured.nullable(),
  accuracy: measured.optional(),
  finalAccuracy: measured.optional(),
  noise: measured.min(0).optional(),
  isStart: z.literal(true).optional(),
  weight: measured.positive(),
  isOffered: z.boolean(),
})

export const scoresSchema = z.object({
  steps: count.nullable(),
  weight: share.optional().catch(undefined),
  skipped: count.optional(),
  before: scoreSchema.nullable(),
  after: scoreSchema.nullable(),
  measuredLate: z.boolean(),
  withheld: z.boolean(),
  curve: z.array(z.tuple([count, measured])).max(MOST_POINTS),
  criterion: criterionSchema.nullish(),
  sharedMetrics: metricNames.optional(),
  logged: loggedSchema.optional().catch(undefined),
  incidents: z.array(incidentSchema).max(MOST_POINTS).optional().catch(undefined),
  privacy: guaranteeSchema.optional().catch(undefined),
  overfits: z.literal(true).optional().catch(undefined),
  best: bestSchema.optional().catch(undefined),
})

/** What a site notes for itself during a run, in baseline.json. It never leaves the site. */
export const baselineSchema = scoresSchema.omit({ after: true, best: true }).extend({
  start: modelHash.optional(),
  systemMessage: z.string().optional(),
  promptTraits: z
    .object({
      variables: z.record(z.string(), z.unknown()),
      hasReasoning: z.boolean(),
      hasTools: z.boolean(),
      hasOwnCalls: z.boolean().optional(),
    })
    .optional(),
  /** The site's validation loss with the model in best/, if it withholds that from the others. */
  bestLoss: measured.optional().catch(undefined),
  /** The model in best/. Without it, the run delivers the final model. */
  kept: bestSchema
    .pick({ model: true, step: true, loss: true, accuracy: true })
    .extend({ rollbacks: count })
    .optional()
    .catch(undefined),
  /** Why best/ lacks a better model, and the sites' joint loss with that one. `isLost` if it lacks another host's shard. */
  unsaved: z
    .object({ loss: measured.optional(), cause: z.string(), isLost: z.literal(true).optional() })
    .optional()
    .catch(undefined),
})

const site = z.object({
  id: label,
  name: label,
  examples: count.nullable(),
  share: share.nullable(),
  ...scoresSchema.shape,
  otherModel: z.boolean(),
  missing: missingReason.nullable(),
  delivery: deliverySchema.optional(),
  account: accountSchema.optional().catch(undefined),
})

export const reportSchema = z.object({
  model: modelHash,
  bestModel: modelHash.optional().catch(undefined),
  stoppedAt: share.nullable(),
  stoppedBy: z.literal('organizer').optional(),
  sites: z.array(site).max(MOST_SITES),
  shards: shardResults.optional(),
}) satisfies z.ZodType<RunReport>
