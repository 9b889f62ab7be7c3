import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { messages } from '../../network/messages.ts'
import { loss, refused } from '../calls/protocol.ts'
import { float16 } from '../compression/float16.ts'

/** The codec for values in both directions. */
export const VALUES = float16

const begin = z.strictObject({
  type: z.literal('begin'),
  run: z.string().max(128),
  slice: z.int().min(1).max(1024),
  trains: z.boolean(),
})

/** The answer to `begin`, once there is room for the micro-batch. */
const ready = z.strictObject({ type: z.literal('ready') })

/** Says that the forward passes are done, and that the backward ones follow. */
const backward = z.strictObject({ type: z.literal('backward'), loss })

/**
 * The protocol of tensor parallelism, with one stream for each micro-batch and slice. The caller, which has slice 0 and
 * the text, sends the input of each layer and gets what the slice adds to its output; then backwards the same with
 * gradients, if it trains. How many values travel, and how often, follows from the run.
 */
export const SLICE_PROTOCOL = declareProtocol({
  id: '/murmuration/slice/1.0.0',
  schemas: { message: z.discriminatedUnion('type', [begin, ready, backward, refused]) },
  deadlineMs: 'adaptive',
  discloses: 'activations',
  inSecureRun: 'refused',
  isEssential: true,
})

export const sliceMessages = messages(SLICE_PROTOCOL.schemas.message)
