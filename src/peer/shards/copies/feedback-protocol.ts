import * as z from 'zod'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import { signs } from '../../../exchange/compression/signs.ts'
import { ready, refused } from '../../../exchange/exactly-once/offer.ts'
import { messages } from '../../../network/messages.ts'
import { subject } from './expert-subject.ts'

export const feedbackEncoding = signs

const feedback = z.object({ type: z.literal('feedback'), ...subject })

/**
 * The messages by which a peer with a copy of an expert sends its gradients to a peer that trains it (`ExpertFeedback`). One stream, in
 * this order (bulk in brackets):
 *
 *     sender      feedback                    [signs]
 *     host                 ready | refused
 */
export const FEEDBACK_PROTOCOL = declareProtocol({
  id: '/murmuration/feedback/1.0.0',
  schemas: { message: z.discriminatedUnion('type', [feedback, ready, refused]) },
  deadlineMs: 'adaptive',
  discloses: 'activations',
  inSecureRun: 'refused',
})

export const feedbackMessages = messages(FEEDBACK_PROTOCOL.schemas.message)
