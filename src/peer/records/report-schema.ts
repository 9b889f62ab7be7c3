import * as z from 'zod'
import type { RunReport } from '../../core/run-report.ts'

export const MOST_METRICS = 8
export const MOST_POINTS = 64
export const MOST_SITES = 256
export const METRIC_NAME = /^[\w@][\w@./ -]{0,31}$/

export const missingReason = z.enum(['absent', 'late', 'slow', 'stopped-early', 'not-averaged', 'differs'])

/** Bounded, so that sums and chart axes of other sites' numbers stay finite. */
export const measured = z.number().min(-1e30).max(1e30)

export const modelHash = z.string().regex(/^[0-9a-f]{64}$/)

const count = z.int().min(0)
const share = z.number().min(0).max(1)
const label = z.string().regex(/^\P{C}{1,128}$/u)

export const scoreSchema = z.object({
  loss: measured,
  exactMatch: share.nullable(),
  count: count.nullable(),
  generated: count.optional(),
  metrics: z.record(z.string().regex(METRIC_NAME), measured).refine(all => Object.keys(all).length <= MOST_METRICS),
})

export const scoresSchema = z.object({
  steps: count.nullable(),
  skipped: count.optional(),
  before: scoreSchema.nullable(),
  after: scoreSchema.nullable(),
  measuredLate: z.boolean(),
  withheld: z.boolean(),
  curve: z.array(z.tuple([count, measured])).max(MOST_POINTS),
})

const site = z.object({
  id: label,
  name: label,
  examples: count.nullable(),
  share: share.nullable(),
  ...scoresSchema.shape,
  otherModel: z.boolean(),
  missing: missingReason.nullable(),
})

export const reportSchema = z.object({
  model: modelHash,
  stoppedAt: share.nullable(),
  sites: z.array(site).max(MOST_SITES),
}) satisfies z.ZodType<RunReport>
