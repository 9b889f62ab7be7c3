import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { messages } from '../../network/messages.ts'
import { type Channel, receiveBytes } from '../../network/transport.ts'
import { MOST_TOKENS } from './offer.ts'

/** The milliseconds after which a host that has no new token sends an empty chunk, to show that it is alive. */
export const SIGN_OF_LIFE_MS = 1000

/** The most tokens in one chunk of an answer. */
export const MOST_IN_CHUNK = 256

const MOST_ALTERNATIVES = 32

const token = z.int().min(0).max(MOST_TOKENS)
/** The length of a sequence, whose tokens follow as numbers of four bytes. */
const length = z.int().min(1).max(MOST_TOKENS)
/** Rounding may lift the log-probability of a certain token a little above 0. */
const logProbability = z.number().max(0.01)
const probable = z.object({ token, logProbability })

const question = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('continue'),
    length,
    count: z.int().min(0).max(MOST_TOKENS),
    seed: z.int(),
    temperature: z.number().min(0).optional(),
    topK: z.int().min(0).optional(),
    topP: z.number().min(0).max(1).optional(),
    ends: z.array(token).max(64),
    alternatives: z.int().min(0).max(MOST_ALTERNATIVES),
  }),
  z.object({ type: z.literal('review'), length, first: z.int().min(1).max(MOST_TOKENS) }),
])

const refused = z.object({
  type: z.literal('refused'),
  reason: z.enum(['busy', 'invalid']),
  /** Seconds after which there may be room. */
  retryAfter: z.number().min(0).max(3600).optional(),
})
const generated = z.object({
  type: z.literal('generated'),
  tokens: z
    .array(probable.extend({ margin: z.number().min(0), alternatives: z.array(probable).max(MOST_ALTERNATIVES) }))
    .max(MOST_IN_CHUNK),
})
const reviewed = z.object({
  type: z.literal('reviewed'),
  tokens: z.array(z.object({ best: token, logProbability, margin: z.number().min(0) })).max(MOST_IN_CHUNK),
})
const end = z.object({ type: z.literal('end') })

/**
 * The messages by which a peer asks another one's model to generate after some tokens (`continue`), or to score them
 * (`review`). One stream, in this order (bulk in brackets):
 *
 *     asker      continue [tokens] | review [tokens]
 *     host                             refused | (generated | reviewed)*  end
 *
 * While it computes, the host sends an empty chunk now and then. Whoever leaves resets the stream.
 */
export const ANSWER_PROTOCOL = declareProtocol({
  id: '/murmuration/answer/1.0.0',
  schemas: { question, answer: z.discriminatedUnion('type', [refused, generated, reviewed, end]) },
  deadlineMs: 'adaptive',
  discloses: 'inference',
  inSecureRun: 'refused',
})

export type Question = z.infer<typeof question>
export type Refusal = z.infer<typeof refused>
export type Chunk = z.infer<typeof generated> | z.infer<typeof reviewed>

export const questionMessages = messages(question)
export const answerMessages = messages(ANSWER_PROTOCOL.schemas.answer)

export async function sendTokens(channel: Channel, tokens: readonly number[], signal: AbortSignal): Promise<void> {
  await channel.sendBulk([new Uint8Array(Uint32Array.from(tokens).buffer)], signal)
}

/** Receives a sequence of tokens. @throws MurmurError `MESSAGE_INVALID` for one that is not in the vocabulary */
export async function receiveTokens(
  channel: Channel,
  { length, vocabulary }: { length: number; vocabulary: number },
  signal: AbortSignal,
): Promise<number[]> {
  const bytes = await receiveBytes(channel, length * Uint32Array.BYTES_PER_ELEMENT, signal)
  const tokens = Array.from(new Uint32Array(bytes.buffer))
  const wrong = tokens.find(token => token >= vocabulary)
  if (wrong === undefined) return tokens
  const message = `Expected tokens below ${vocabulary} from peer ${channel.peer}, got ${wrong}`
  throw new MurmurError({ code: 'MESSAGE_INVALID', message, details: { peer: channel.peer } })
}
