import * as z from 'zod'
import { messages } from '../../network/messages.ts'
import { exchangeId, offer, ready, refused, waiting } from '../exactly-once/offer.ts'

/**
 * The messages of a transfer: values that one peer sends to another, to be applied exactly once, and perhaps values in
 * return. One stream, in this order (bulk bytes in brackets):
 *
 *     sender      offer          values [them]
 *     receiver           ready                  taken [values in return]
 *
 * where `refused` may stand in place of any answer, and `waiting` may come before `ready`. A sender that got
 * no answer asks on new streams whether its values were taken; whether they are is decided by whichever comes first, the taking or the question. Lengths of bulk bytes
 * follow from shard and codec and never from a message.
 */
const transferOffer = offer.extend({
  /** Name of the values' own format, where it is another one: what comes in return is in `codec`. */
  format: z.string().max(64).optional(),
  /** Local steps that the sender has finished. */
  step: z.int().min(0),
})
const values = z.object({
  type: z.literal('values'),
  /** How much the values are to count, in the algorithm's own sense. The limit is more than any swarm has peers. */
  weight: z.number().gt(0).max(65_536),
})
const taken = z.object({
  type: z.literal('taken'),
  /** Share of the difference by which the receiver moved. */
  weight: z.number().min(0).max(1),
  /** Root mean square of the whole difference. */
  distance: z.number().min(0),
})

export const transferMessage = z.discriminatedUnion('type', [
  transferOffer,
  ready,
  waiting,
  refused,
  values,
  taken,
  z.object({ type: z.literal('ask'), id: exchangeId }),
  z.object({ type: z.literal('untaken') }),
])

export type TransferOffer = z.infer<typeof transferOffer>
export type Taken = z.infer<typeof taken>

export const { send: sendMessage, receive: receiveMessage } = messages(transferMessage)
