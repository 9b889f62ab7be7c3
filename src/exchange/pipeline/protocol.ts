import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { MOST_SPANS } from '../../core/model/shard-host.ts'
import { messages } from '../../network/messages.ts'
import { loss, refused } from '../calls/protocol.ts'
import { float16 } from '../compression/float16.ts'
import { float32 } from '../compression/float32.ts'
import { int6 } from '../compression/int6.ts'
import { int8 } from '../compression/int8.ts'

/** The codecs for activations and their gradients, by the run's `activations` setting. */
export const STAGE_CODECS = {
  int6: { activations: int6, gradients: int6 },
  /** Against float32 this changes the loss by 1.5e-4 and the gradients by 0.6%, at 3 instead of 8 bytes a value. */
  int8: { activations: int8, gradients: float16 },
  float16: { activations: float16, gradients: float16 },
  float32: { activations: float32, gradients: float32 },
} as const

export type ActivationFormat = keyof typeof STAGE_CODECS

/** Returns the codecs of a call. The report's passes are exact, so that it scores the model that the run delivers. */
export const codecsOf = (format: ActivationFormat, isExact = false): (typeof STAGE_CODECS)[ActivationFormat] =>
  STAGE_CODECS[isExact ? 'float32' : format]

/** The most bytes that a `moving` message reports, which is more than any deadline can win back. */
export const MOST_MOVED = 2 ** 30

const peer = z.string().min(1).max(128)

const row = z
  .int()
  .min(0)
  .max(2 ** 24)

/** How several examples are packed into one pass: see `PassPacking`. */
const packing = z.strictObject({
  prefix: row,
  sizes: z.array(row.min(1)).min(1).max(MOST_SPANS),
  spans: z
    .array(z.tuple([row, row]))
    .min(1)
    .max(MOST_SPANS),
})

const pass = z.strictObject({
  type: z.literal('pass'),
  run: z.string().max(128),
  /** The id of the micro-batch, which is the same at every attempt. */
  id: z.uuid(),
  /** The first-stage peer whose text the micro-batch is. */
  owner: peer,
  /** The index of the stage that is called. The last call, back to the owner, has the number of stages. */
  stage: z.int().min(1).max(1024),
  trains: z.boolean(),
  isExact: z.boolean().optional(),
  /** The number of activations that follow. Absent if it is the most that the stage takes. */
  values: z.int().min(1).optional(),
  share: z.number().min(1e-9).max(1).optional(),
  packing: packing.optional(),
})

/**
 * Precedes the answer while a micro-batch is on a slow link, which the caller cannot see: its own bytes may wait in
 * buffers, and later links are not its own.
 */
const moving = z.strictObject({
  type: z.literal('moving'),
  /** The bytes that have moved since the last such message, to this stage or after it. */
  bytes: z.int().min(1).max(MOST_MOVED),
})

/** The answer to `pass`. The gradient follows it, if the call trains. */
const passed = z.strictObject({
  type: z.literal('passed'),
  loss,
  /** Milliseconds that the micro-batch spent within this stage and the later ones, and not on links. */
  busyMs: z.number().min(0).optional(),
})

/**
 * The protocol of pipeline parallelism, with one nested call for each micro-batch. The caller sends activations and
 * gets their gradient. Before a peer answers, it makes the same call to a host of the next stage, and the last stage
 * calls the peer whose text it is. In fine-tuning, only the trained rows make that last call.
 */
export const STAGE_PROTOCOL = declareProtocol({
  id: '/murmuration/stage/3.0.0',
  schemas: { message: z.discriminatedUnion('type', [pass, moving, passed, refused]) },
  deadlineMs: 'adaptive',
  discloses: 'activations',
  inSecureRun: 'refused',
  isEssential: true,
})

export const stageMessages = messages(STAGE_PROTOCOL.schemas.message)
