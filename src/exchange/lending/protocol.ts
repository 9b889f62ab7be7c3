import * as z from 'zod'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { messages } from '../../network/messages.ts'

/** The most sequences of one borrower. */
const MOST_SEQUENCES = 64
/** The most new tokens in one step, over all sequences. */
export const MOST_TOKENS = 1024
const LONGEST_CONTEXT = 2 ** 20

/** The milliseconds without progress that are allowed for a message, or for its values. */
export const SENDING_MS = 10_000

/** The milliseconds in which a lender must answer a step: `ms`, plus `perToken` for each token. */
export const COMPUTING = { ms: 30_000, perToken: 500 }

/** Milliseconds without a step after which a borrower has to begin anew: others may need the memory. */
export const IDLE_MS = 600_000

const hash = z.string().regex(/^[0-9a-f]{64}$/)

const open = z.strictObject({
  type: z.literal('open'),
  /** The SHA-256 of the model's file, or the one that names a stage of a run. */
  model: hash,
  sequences: z.int().min(1).max(MOST_SEQUENCES),
  /** The length of the longest sequence, in tokens. */
  context: z.int().min(1).max(LONGEST_CONTEXT),
})

const blocks = { first: z.int().min(0).max(1023), count: z.int().min(1).max(1023) }

/** The answer to `open`, which says which blocks of the model are lent, counted from 0. */
const opened = z.strictObject({
  type: z.literal('opened'),
  ...blocks,
  /** Present only if the blocks are a stage of a run. */
  stage: z
    .strictObject({
      /** The SHA-256 of the stage's trained parameters. */
      trained: hash,
      /** The longest sequence that the lender takes. */
      context: z.int().min(2).max(LONGEST_CONTEXT),
    })
    .optional(),
})

const refused = z.strictObject({
  type: z.literal('refused'),
  reason: z.enum(['busy', 'model', 'context', 'step']),
})

export type Refusal = z.infer<typeof refused>['reason']

/** Asks the lender to compute new tokens. Their hidden states follow, as float32. */
const step = z.strictObject({
  type: z.literal('step'),
  /** The index of the step's first sequence. The others are consecutive. */
  first: z.int().min(0).max(MOST_SEQUENCES),
  /** The number of earlier tokens of each sequence. */
  lengths: z.array(z.int().min(0).max(LONGEST_CONTEXT)).min(1).max(MOST_SEQUENCES),
  /** The number of new tokens of each sequence. */
  added: z.int().min(1).max(MOST_TOKENS),
})

export type StepMessage = z.infer<typeof step>

/** The answer to `step`. As many values follow as the step had. */
const computed = z.strictObject({ type: z.literal('computed') })

/**
 * The protocol by which a lender computes transformer blocks for a borrower during inference. Each borrower has one
 * stream for as long as it borrows. It sends the hidden states of new tokens, and gets what the lent blocks make of
 * them. The lender retains the KV cache until the stream ends. How many values a token has follows from the model.
 */
export const LENDING_PROTOCOL = declareProtocol({
  id: '/murmuration/lending/1.0.0',
  schemas: { message: z.discriminatedUnion('type', [open, opened, refused, step, computed]) },
  deadlineMs: 'adaptive',
  discloses: 'inference',
  inSecureRun: 'refused',
})

export const lendingMessages = messages(LENDING_PROTOCOL.schemas.message)
