import * as z from 'zod'
import { ExchangeRefused } from '../failure.ts'

/** The version of offers. A peer refuses those of another version. */
export const VERSION = 1

export const exchangeId = z.uuid()

/**
 * The first message of a pairwise exchange and of a transfer. The responder answers `ready` or `refused`, and may say before that it is
 * `waiting`. Later messages differ, but `refused` may come in place of any answer.
 */
export const offer = z.object({
  type: z.literal('offer'),
  version: z.int(),
  run: z.string().max(128),
  id: exchangeId,
  shard: z.string().max(256),
  /** Number of values. */
  length: z.int().min(0),
  codec: z.string().max(32),
})

export const ready = z.object({ type: z.literal('ready') })

/** The responder is there, but answers others first: `ready` or `refused` follows. */
export const waiting = z.object({ type: z.literal('waiting') })

export const refused = z.object({
  type: z.literal('refused'),
  reason: z.enum(['busy', 'mismatch', 'invalid', 'not-finite', 'too-stale', 'too-far', 'cancelled']),
})

export type Offer = z.infer<typeof offer>
export type Refusal = z.infer<typeof refused>['reason']

/** Returns an answer that is not a refusal. @throws ExchangeRefused if it is one */
export function accepted<M extends { type: string }>(answer: M): Exclude<M, z.infer<typeof refused>> {
  if (isRefused(answer)) throw new ExchangeRefused(answer.reason)
  return answer as Exclude<M, z.infer<typeof refused>>
}

function isRefused(answer: { type: string }): answer is z.infer<typeof refused> {
  return answer.type === 'refused'
}
