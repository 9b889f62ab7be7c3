import * as z from 'zod'
import { signs } from '../../../exchange/compression/signs.ts'
import { ready, refused } from '../../../exchange/exactly-once/offer.ts'
import { messages } from '../../../network/messages.ts'
import { subject } from './expert-subject.ts'

/**
 * The messages by which a peer with a copy of an expert sends its gradients to a peer that trains it (`ExpertFeedback`). One stream, in
 * this order (bulk in brackets):
 *
 *     sender      feedback                    [signs]
 *     host                 ready | refused
 */
export const FEEDBACK_PROTOCOL = '/murmuration/feedback/1.0.0'

export const feedbackEncoding = signs

const feedback = z.object({ type: z.literal('feedback'), ...subject })

export const feedbackMessages = messages(z.discriminatedUnion('type', [feedback, ready, refused]))
