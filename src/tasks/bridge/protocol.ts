import * as z from 'zod'
import type { ReportEvent, RunResult } from '../../core/events/telemetry.ts'
import type { GradientNorms, StepScaling } from '../../core/model/step-scaling.ts'
import type { Moments, SparseCall } from '../../core/vectors/parameters.ts'
import { tensorListSchema } from '../../peer/external/tensor-list.ts'
import { classesSchema, fingerprintSchema, type LoopNews, readingsSchema } from '../../peer/member/vitals.ts'
import { criterionSchema, loggedSchema, metricNames } from '../../run/records/report-schema.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

// The messages between a peer and the program that started it: docs/reference/external-trainers.md.

export const BRIDGE_VERSION = 2

/** The most float32 values in one message on the socket. */
export const MAX_VALUES = 2 ** 20

/**
 * The most float32 values in one request through shared memory. It is larger, because each request has to wake both
 * processes, and wait for the loop's interpreter.
 */
export const MAX_SHARED = 2 ** 23

const count = z.int().min(0)
/** A number that may be NaN. JSON has no NaN, so null or a missing value stands for it. */
const real = z
  .number()
  .nullish()
  .transform(value => value ?? Number.NaN)

const trainerSchema = tensorListSchema.omit({ baseSettings: true }).extend({
  backend: z.string().max(64).optional(),
  base: z.string().optional(),
  baseConfig: z.record(z.string(), z.unknown()).nullish(),
  totalParameters: count.optional(),
  plan: z
    .object({
      steps: count.min(1).optional(),
      examples: count.min(1).optional(),
      skips: z.boolean().optional(),
      resumes: z.boolean().optional(),
      rewinds: z.boolean().optional(),
    })
    .optional(),
  rounded: z.record(z.string(), z.enum(['bfloat16', 'float16'])).optional(),
  gradients: z.boolean().optional(),
  sparse: z.boolean().optional(),
  keepsState: z.boolean().optional(),
  evaluates: z.boolean().default(false),
  validatesItself: z.boolean().optional(),
  sharedMetrics: metricNames.optional(),
  progress: z.object({ step: count, tokens: count }).optional(),
})

export const helloSchema = z.object({
  type: z.literal('hello'),
  pid: count,
  invitation: z.string().optional(),
  settings: z.record(z.string(), z.unknown()).optional(),
  trainer: trainerSchema.optional(),
  memory: z.object({ path: z.string(), name: z.string() }).nullish(),
})

const sumName = z.object({ place: count.max(2 ** 16), tensors: z.uint32(), overflows: z.boolean().optional() })

export const clientMessageSchema = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('step'),
    step: count,
    loss: real,
    tokens: count,
    learningRate: real,
    gradientNorm: real,
    readings: readingsSchema.optional().catch(undefined),
    skipped: z.boolean().optional(),
    model: count,
    stepMs: z.number().min(0),
    wallMs: z.number().gt(0),
  }),
  z.object({
    type: z.literal('reply'),
    id: count,
    loss: real,
    count: count.optional(),
    metrics: z.record(z.string(), z.number()).optional(),
  }),
  z.object({ type: z.literal('sparse'), call: count, fields: z.record(z.string(), z.unknown()) }),
  z.object({ type: z.literal('gradient'), id: count, name: sumName.optional() }),
  z.object({ type: z.literal('discard'), cause: z.enum(['nan', 'reload']), model: count }),
  z.object({ type: z.literal('fingerprint'), fingerprint: fingerprintSchema }),
  z.object({ type: z.literal('propose-stop') }),
  z.object({ type: z.literal('follow-steps') }),
  z.object({ type: z.literal('lengthens'), lengthens: z.boolean(), steps: count.optional() }),
  z.object({ type: z.literal('classes'), classes: classesSchema }),
  z.object({ type: z.literal('logged'), logged: loggedSchema }),
  z.object({ type: z.literal('criterion'), criterion: criterionSchema.nullable(), lacksLoss: z.boolean().optional() }),
  z.object({
    type: z.literal('validated'),
    step: count,
    loss: real,
    metrics: z.record(z.string(), z.number()),
    id: count.optional(),
  }),
  z.object({ type: z.literal('private') }),
  z.object({ type: z.literal('finish') }),
  z.object({ type: z.literal('stop') }),
  z.object({ type: z.literal('leave') }),
])

export type Hello = z.output<typeof helloSchema>
export type AnnouncedTrainer = z.output<typeof trainerSchema>

/** A request from the peer to the training program. Each is sent with an `id`, which the reply repeats. */
export type PeerRequest =
  | { type: 'read'; offset: number; length: number }
  | { type: 'add'; offset: number; scale: number }
  | { type: 'write'; offset: number }
  | { type: 'read-moment'; moment: keyof Moments; offset: number; length: number }
  | { type: 'mix-moment'; moment: keyof Moments; offset: number; share: number }
  | { type: 'add-moment'; moment: keyof Moments; offset: number; kept: number; cover: number }
  | { type: 'read-gradient'; offset: number; length: number }
  | { type: 'write-gradient'; offset: number }
  | { type: 'sparse'; call: number; fields: SparseCall['fields'] }
  | { type: 'evaluate' | 'rest' | 'ping' }
  | { type: 'checkpoint'; step: number }
  | { type: 'save-state' | 'load-state'; folder: string }

/**
 * What happens to the optimizer when the loop is given another model: it starts afresh (`reset`), or gets the moments
 * of a site that has made `momentSteps` steps.
 */
export interface OptimizerNews {
  reset?: true
  momentSteps?: number
}

export type PeerMessage =
  | (PeerRequest & { id: number })
  | { type: 'specification'; specification: RunSpecification }
  | { type: 'listening'; run: string; directory: string; invitation: string | null; round: number; deadline?: true }
  | { type: 'fixed'; data: Record<string, string> }
  | { type: 'ready'; step: number; gradients?: true; sparse?: true; pairwise?: true; secure?: true }
  | ({ type: 'model'; id: number; step?: number } & OptimizerNews)
  | { type: 'hold'; id: number }
  | ({ type: 'scaling'; sgdNorms: GradientNorms | undefined; firstPooledStep: number } & StepScaling)
  | ({ type: 'news' } & LoopNews)
  | { type: 'proposed' }
  | { type: 'noted'; id: number }
  | { type: 'averaged'; id: number; skipped?: true }
  | { type: 'run'; until: number | null; model: number }
  | { type: 'status'; peers: number; exchanges: number; checkpoints: number; done?: number; order?: 'end' | 'leave' }
  | ({ type: 'result' } & RunResult)
  | ReportEvent
