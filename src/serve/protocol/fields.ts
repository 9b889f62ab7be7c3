import * as z from 'zod'
import { hasPenalties } from '../../compute/generate/penalties.ts'
import type { Constraint } from '../../compute/grammar/constraint.ts'
import { problemsIn } from '../../core/settings/problems.ts'
import { escalationModes } from '../escalation/escalation.ts'
import type { ServedModel } from '../served-model.ts'
import type { Question } from './question.ts'
import { invalidField, notJson, Refusal } from './refusal.ts'

/** The most answers to one request. */
export const MOST_CHOICES = 8
const MOST_STOPS = 16
export const MOST_ALTERNATIVES = 20

/**
 * The most items in all lists of a request. A million wrong ones would take minutes to look through, in which nobody
 * else is answered.
 */
const MOST_ITEMS = 1 << 16

const MOST_LEVELS = 64

/** Fields with JSON of the client's own, in which null is a value. */
const VERBATIM = new Set(['schema', 'parameters', 'arguments'])

const stop = z.string().max(256)
const penalty = z.number().min(-2).max(2).default(0)

/** A limit on an answer's tokens. As in llama.cpp, -1 means no limit. */
export const tokenLimit = z
  .int()
  .min(-1)
  .refine(count => count !== 0, 'an integer >= 1, or -1 for no limit')
  .optional()

export const countOf = (limit: number | undefined): number | undefined => (limit === -1 ? undefined : limit)

/** The request fields that both chat and completions take. Other fields are ignored, as OpenAI's clients expect. */
export const sharedFields = {
  model: z.string().optional(),
  max_tokens: tokenLimit,
  n: z.int().min(1).max(MOST_CHOICES).default(1),
  seed: z.number().refine(Number.isInteger, 'an integer').optional(),
  stop: z.union([stop, z.array(stop).max(MOST_STOPS)]).default([]),
  temperature: z.number().min(0).max(2).default(1),
  top_p: z.number().min(0).max(1).default(1),
  top_k: z.int().min(-1).default(0),
  stream: z.boolean().default(false),
  stream_options: z.object({ include_usage: z.boolean().default(false) }).optional(),
  user: z.string().max(256).default(''),
  escalate: z.enum(escalationModes).optional(),
  frequency_penalty: penalty,
  presence_penalty: penalty,
  logit_bias: unsupported(isEmpty),
}

type SharedFields = z.output<z.ZodObject<typeof sharedFields>>

/**
 * Returns the schema of a field that would change the answer, and is not supported. Any value but one without effect is
 * refused, not ignored.
 */
export function unsupported(hasNoEffect: (value: unknown) => boolean): z.ZodType {
  return z.unknown().refine(hasNoEffect, 'left out, as it is not supported here').optional()
}

export function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0
}

/** Converts the fields that both routes share. @throws Refusal for fields that exclude each other */
export function sharedQuestion(
  given: SharedFields,
  model: ServedModel,
  constraint: Constraint | undefined,
): Omit<Question, 'prompts' | 'count' | 'alternatives'> {
  const { n, seed, stop, stream, user } = given
  const penalties = { frequencyPenalty: given.frequency_penalty, presencePenalty: given.presence_penalty }
  const stops = [stop].flat().filter(Boolean)
  if (stops.length > 0 && constraint && constraint.content !== 'text')
    throw invalidField('stop', 'left out, as it could cut the JSON short')
  return {
    model,
    constraint,
    choices: n,
    stops,
    sampling: { temperature: given.temperature, topP: given.top_p, topK: Math.max(0, given.top_k), ...penalties },
    // A 64-bit seed is too large to count choices from, or to send to a peer.
    seed: seed === undefined || Number.isSafeInteger(seed) ? seed : seed % (2 ** 48 - 1),
    escalate: constraint || hasPenalties(penalties) ? localOnly(given, model) : given.escalate,
    stream,
    streamUsage: given.stream_options?.include_usage ?? false,
    user,
  }
}

/**
 * Turns escalation off, since the protocol between peers carries neither grammars nor penalties.
 * @throws Refusal if a larger model is demanded
 */
function localOnly({ escalate }: SharedFields, { escalation }: ServedModel): 'never' {
  const isDemanded = escalate === undefined ? escalation?.mode === 'always' : escalate !== 'never'
  if (!escalation || !isDemanded) return 'never'
  throw invalidField('escalate', 'never: only the local model applies `response_format`, `tools` and penalties')
}

/** @throws Refusal for JSON that would overflow the stack of whatever walks it */
export function requireShallow(value: unknown, field: string, levels = MOST_LEVELS): void {
  if (!isShallow(value, levels)) throw invalidField(field, `nested at most ${levels} levels deep`)
}

const isShallow = (value: unknown, levels: number): boolean =>
  typeof value !== 'object' ||
  value === null ||
  (levels > 0 && Object.values(value).every(each => isShallow(each, levels - 1)))

/** Validates a request's body, and fills in the defaults. @throws Refusal that names the first wrong field */
export function parseFields<T extends z.ZodObject>(schema: T, body: unknown): z.output<T> {
  if (typeof body !== 'object' || body === null || Array.isArray(body)) throw notJson()
  if (countItems(body) > MOST_ITEMS) {
    const message = `Expected lists of at most ${MOST_ITEMS} items in all`
    throw new Refusal({ status: 400, code: 'too_many_items', message })
  }
  const given = withoutNulls(body)
  const result = schema.safeParse(given)
  if (result.success) return result.data
  const first = { issues: result.error.issues.slice(0, 1) }
  const [{ message, path }] = problemsIn(schema, given, first) as [ReturnType<typeof problemsIn>[0]]
  throw new Refusal({ status: 400, code: 'invalid_value', message, param: path.join('.') })
}

/** Drops null fields. Typed clients send null for what is unset, down to the tool calls of a message. */
function withoutNulls(value: unknown, depth = 6): unknown {
  if (typeof value !== 'object' || value === null || depth === 0) return value
  if (Array.isArray(value)) return value.map(each => withoutNulls(each, depth - 1))
  const entries = Object.entries(value).filter(([, each]) => each !== null)
  return Object.fromEntries(
    entries.map(([key, each]) => [key, VERBATIM.has(key) ? each : withoutNulls(each, depth - 1)]),
  )
}

/** Counts the items of all lists in a body, down to the content lists of its messages. */
function countItems(value: unknown, depth = 4): number {
  if (typeof value !== 'object' || value === null || depth === 0) return 0
  const own = Array.isArray(value) ? value.length : 0
  return Object.values(value).reduce((sum: number, each) => sum + countItems(each, depth - 1), own)
}
