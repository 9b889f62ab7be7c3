import * as z from 'zod'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import { burstMs } from '../../../core/time/progress-clock.ts'
import { messages } from '../../../network/messages.ts'

/** The milliseconds in which an answer must come. */
export const ANSWER_TIMEOUT = 15_000

/** The bytes of every piece but the last. Each piece has a deadline of its own. */
export const PIECE = 4 * 1024 * 1024

/** Returns the milliseconds without progress that are allowed for sending that many bytes. */
export const transferTimeout = (bytes: number): number => ANSWER_TIMEOUT + burstMs(bytes)

const want = z.strictObject({
  type: z.literal('want'),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  begin: z.int().min(0),
})
const piece = z.strictObject({ type: z.literal('piece'), bytes: z.int().min(1).max(PIECE) })
const refused = z.strictObject({ type: z.literal('refused'), reason: z.enum(['busy', 'missing']) })

export type Want = z.infer<typeof want>
export type Refusal = z.infer<typeof refused>

/**
 * The messages by which a joiner gets a model's file, as JSON. One stream, in this order (bulk in brackets):
 *
 *     joiner      want                       want ...
 *     source             piece [bytes]              piece [bytes] ... | refused
 *
 * A `want` names a file by its hash, and where a piece of it begins. The file is checked as a whole.
 */
export const MODEL_PROTOCOL = declareProtocol({
  id: '/murmuration/model/1.0.0',
  schemas: { message: z.discriminatedUnion('type', [want, piece, refused]) },
  deadlineMs: ANSWER_TIMEOUT,
  discloses: 'setup',
  audit: { sender: 'responder', content: 'base' },
  inSecureRun: 'allowed',
})

export const modelMessages = messages(MODEL_PROTOCOL.schemas.message)
