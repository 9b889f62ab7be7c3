import * as z from 'zod'
import { accountSchema } from '../../core/events/account.ts'
import type { ExchangeFailure, Recorded, TelemetryEvent } from '../../core/events/telemetry.ts'
import { PEER_NAME } from '../../core/mesh/peer-name.ts'
import {
  deliverySchema,
  incidentSchema,
  missingReason,
  reportSchema,
  shardResults,
  waitSchema,
} from './report-schema.ts'

/** A number that may have diverged. JSON writes null for NaN and infinity, and this reads it back as NaN. */
const real = z.union([z.number(), z.null().transform(() => Number.NaN)])
const count = z.int().nonnegative()
const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER)
const text = z.string()
const name = text.regex(PEER_NAME)

const failures = [
  'no-partner',
  'busy',
  'unreachable',
  'timed-out',
  'broken',
  'invalid',
  'not-finite',
  'too-stale',
  'too-far',
  'mismatch',
  'cancelled',
] as const satisfies readonly ExchangeFailure[]

/** Whether a text names an outcome of an exchange. */
export function isOutcome(text: string): text is 'ok' | ExchangeFailure {
  return text === 'ok' || (failures as readonly string[]).includes(text)
}

const expertTransfer = { shard: text, partner: text, outcome: z.enum(['ok', ...failures]), ms: real }
const path = z.enum(['direct', 'relayed']).optional()
const site = z.object({ peer: text, name: text })
const share = z.number().min(0).max(1)

export const resultSchema = z.object({
  model: text,
  finalMean: z.boolean(),
  sharedWith: z.array(site).readonly(),
  notSharedWith: z.array(site).readonly(),
  missing: z.array(site.extend({ reason: missingReason })).readonly(),
  remedy: text.nullable(),
  refusedMean: text.optional(),
  shards: shardResults.optional(),
})

const stamp = { time: z.number(), by: text, merged: count.optional(), windowMs: count.optional() }

/**
 * A line of events.jsonl. Unknown keys are dropped, and an event of an unknown type counts as a damaged line.
 */
export const recordedSchema = z.discriminatedUnion('type', [
  z.object({
    ...stamp,
    type: z.literal('step'),
    step: count,
    loss: real,
    tokens: count,
    swarmTokens: count.optional(),
    learningRate: real,
    gradientNorm: real,
    stepMs: real,
    wallMs: real,
    waited: z.object({ sitesMs: z.number().min(0), networkMs: z.number().min(0) }).optional(),
    privacy: z.object({ spent: real, of: real }).optional(),
  }),
  z.object({
    ...stamp,
    type: z.literal('exchange'),
    path,
    role: z.enum(['initiator', 'responder']),
    id: text,
    partner: text,
    shard: text,
    outcome: z.enum(['ok', ...failures]),
    staleness: real,
    weight: real,
    distance: real,
    covered: real.optional(),
    outerRate: real.optional(),
    bytesSent: count,
    bytesReceived: count,
    ms: real,
  }),
  z.object({
    ...stamp,
    type: z.literal('membership'),
    change: z.enum(['joined', 'left', 'lost']),
    peer: text,
    live: count,
  }),
  z.object({ ...stamp, type: z.literal('peer'), name }),
  z.object({
    ...stamp,
    type: z.literal('status'),
    peer: text,
    name: name.optional(),
    state: z.enum(['joining', 'training', 'paused', 'lingering', 'serving', 'leaving']),
    step: count,
    tokens: count,
    loss: z.number().nullable(),
    staleness: z.number(),
    tokensPerSecond: z.number(),
    account: accountSchema.optional(),
    backend: text,
    shards: z.array(text).optional(),
  }),
  z.object({
    ...stamp,
    type: z.literal('state'),
    state: z.enum([
      'starting',
      'connecting',
      'fetching',
      'training',
      'paused',
      'lingering',
      'serving',
      'stopping',
      'stopped',
    ]),
    detail: text.optional(),
    fraction: z.number().min(0).max(1).optional(),
    resumed: z.object({ step: count, tokens: count }).optional(),
    best: z.object({ step: count, isUsed: z.boolean(), isStart: z.literal(true).optional() }).optional(),
    shards: z.array(text).optional(),
  }),
  z.object({
    ...stamp,
    type: z.literal('checkpoint'),
    step: count,
    path: text,
    bytes: count,
    sha256: text.optional(),
    ms: real,
  }),
  z.object({
    ...stamp,
    type: z.literal('evaluation'),
    step: count,
    loss: real,
    metrics: z.record(text, real),
    tokens: count,
  }),
  z.object({
    ...stamp,
    type: z.literal('final-mean'),
    peers: count,
    distance: real,
    before: z.number().nullable(),
    after: z.number().nullable(),
  }),
  z.object({
    ...stamp,
    type: z.literal('progress'),
    done: share,
    steps: count.optional(),
    millisecondsLeft: z.number().min(0).optional(),
    slowest: site.extend({ done: share, isAway: z.boolean() }).optional(),
    mostlyWaits: z.boolean(),
    without: z.array(site),
  }),
  reportSchema.extend({ ...stamp, type: z.literal('report'), omitted: count }),
  resultSchema.extend({ ...stamp, type: z.literal('result') }),
  z.object({ ...stamp, type: z.literal('copy'), ...expertTransfer, age: count }),
  z.object({ ...stamp, type: z.literal('shard-copy'), shard: text, holder: text.nullable() }),
  z.object({ ...stamp, type: z.literal('feedback'), ...expertTransfer }),
  z.object({
    ...stamp,
    type: z.literal('calls'),
    path,
    role: z.enum(['initiator', 'responder']),
    partner: text,
    shard: text,
    ms: z.array(z.number().nonnegative()),
    failed: count,
    bytesSent: count,
    bytesReceived: count,
    laterHosts: z.array(text).optional(),
  }),
  z.object({
    ...stamp,
    type: z.literal('answer'),
    path,
    role: z.enum(['initiator', 'responder']),
    partner: text,
    model: text,
    outcome: z.enum(['ok', ...failures]),
    asked: count,
    answered: count,
    ms: real,
  }),
  z.object({
    ...stamp,
    type: z.literal('transfer'),
    partner: text,
    address: text,
    protocol: text,
    content: z.enum(['parameters', 'samples', 'expert', 'optimizer', 'base']),
    bytes: count,
  }),
  z.object({ ...stamp, type: z.literal('waiting'), wait: waitSchema.optional() }),
  z.object({ ...stamp, type: z.literal('account'), account: accountSchema }),
  z.object({ ...stamp, type: z.literal('delivery'), peer: text, delivery: deliverySchema }),
  z.object({
    ...stamp,
    type: z.literal('pipeline'),
    staleness: z.literal([0, 1]),
    linkShare: amount,
    roundTripMs: amount,
  }),
  z.object({ ...stamp, type: z.literal('order'), order: z.enum(['end', 'leave']) }),
  incidentSchema.extend({ ...stamp, type: z.literal('incident'), agoMs: amount.optional() }),
  z.object({
    ...stamp,
    type: z.literal('concerns'),
    concerns: z
      .array(z.object({ reason: text, message: text }))
      .max(8)
      .readonly(),
  }),
  z.object({ ...stamp, type: z.literal('warning'), reason: text, message: text }),
  z.object({
    ...stamp,
    type: z.literal('trainer'),
    backend: text,
    threads: count,
    memory: text.optional(),
    parameters: count,
    tokensPerStep: count,
    shards: z.array(text),
  }),
  z.object({ ...stamp, type: z.literal('memory'), resident: count, limit: count, available: count }),
  z.object({
    ...stamp,
    type: z.literal('cost'),
    tokens: count,
    bytes: count,
    cpuSeconds: amount,
    energy: z.object({ joules: amount, sources: z.array(z.enum(['rapl', 'nvidia-smi', 'estimate'])) }).optional(),
  }),
]) satisfies z.ZodType<Recorded<TelemetryEvent>>
