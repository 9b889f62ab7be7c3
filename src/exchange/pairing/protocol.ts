import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { messages } from '../../network/messages.ts'
import { exchangeId, offer, ready, refused, waiting } from '../exactly-once/offer.ts'
import { PRECISIONS } from './view.ts'

/** Longest time for which a partner can ask to be left alone. */
export const MOST_REST_MS = 300_000

const weight = z.number().gt(0).max(1)

const pairOffer = offer.extend({
  /** The number of the random draw that picks the shard's coordinates, unless all are meant: see `View`. */
  draw: z.int().min(0).max(0xffffffff).optional(),
  /** A codec that both sides use in place of int8. */
  precision: z.enum(PRECISIONS).optional(),
})
const committed = z.object({
  type: z.literal('committed'),
  /** The weight that the responder applied; at most the one that was asked for. */
  weight,
  /** Milliseconds after which the responder can afford the next exchange with the same initiator. */
  rest: z.number().min(0).max(MOST_REST_MS).optional(),
})

const message = z.discriminatedUnion('type', [
  pairOffer,
  ready,
  waiting,
  refused,
  z.object({ type: z.literal('commit'), id: exchangeId, weight }),
  // An abort without a reason is due to staleness.
  z.object({ type: z.literal('abort'), reason: z.literal('too-far').optional() }),
  committed,
  z.object({ type: z.literal('unknown') }),
])

export type PairOffer = z.infer<typeof pairOffer>
export type Committed = z.infer<typeof committed>

/**
 * The messages of a pairwise exchange. One stream, in this order (bulk bytes in brackets):
 *
 *     initiator   offer         [own values]   commit | abort
 *     responder          ready  [own values]                    committed | unknown
 *
 * where `refused` may stand in place of any answer, and `waiting` may come before `ready`. Both send their
 * values at the same time. A commit whose answer was lost is sent again as the first message of a new stream. Lengths of bulk bytes follow from shard and codec and never from a message.
 */
export const AVERAGE_PROTOCOL = declareProtocol({
  id: '/murmuration/average/3.0.0',
  schemas: { message },
  deadlineMs: 'adaptive',
  discloses: 'model',
  audit: 'exchanges',
  inSecureRun: 'refused',
  isEssential: true,
})

export const { send: sendMessage, receive: receiveMessage } = messages(AVERAGE_PROTOCOL.schemas.message)
