import * as z from 'zod'
import { declareProtocol } from '../../core/protocols.ts'
import { messages } from '../../network/messages.ts'

/** Sequences of one borrower. */
const MOST_SEQUENCES = 64
/** New tokens of all sequences in one step. */
export const MOST_TOKENS = 1024
const LONGEST_CONTEXT = 2 ** 20

/** Milliseconds for a message and its values: at least this, and never slower than so many bytes a millisecond. */
export const SENDING = { ms: 10_000, slowest: 32 }

export const sendingTime = (values: Float32Array): number => SENDING.ms + values.byteLength / SENDING.slowest

/** Milliseconds in which a lender must answer a step: these, and more for each token. */
export const COMPUTING = { ms: 30_000, perToken: 500 }

/** Milliseconds without a step after which a borrower has to begin anew: others may need the memory. */
export const IDLE_MS = 600_000

const hash = z.string().regex(/^[0-9a-f]{64}$/)

const open = z.strictObject({
  type: z.literal('open'),
  /** The SHA-256 of the model's file, or the one that names a stage of a run. */
  model: hash,
  sequences: z.int().min(1).max(MOST_SEQUENCES),
  /** Longest sequence, in tokens. */
  context: z.int().min(1).max(LONGEST_CONTEXT),
})

const blocks = { first: z.int().min(0).max(1023), count: z.int().min(1).max(1023) }

/** Which blocks of the model are lent, counted from 0. */
const opened = z.strictObject({
  type: z.literal('opened'),
  ...blocks,
  /** Only the lender of a stage says this, so borrowers of earlier releases never get it. */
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

/** The hidden states follow, as float32. */
const step = z.strictObject({
  type: z.literal('step'),
  /** The first sequence. The others follow it. */
  first: z.int().min(0).max(MOST_SEQUENCES),
  /** Earlier tokens of each sequence. */
  lengths: z.array(z.int().min(0).max(LONGEST_CONTEXT)).min(1).max(MOST_SEQUENCES),
  /** New tokens of each sequence. */
  added: z.int().min(1).max(MOST_TOKENS),
})

export type StepMessage = z.infer<typeof step>

/** As many values follow as came. */
const computed = z.strictObject({ type: z.literal('computed') })

/**
 * One stream for each borrower, as long as it borrows. It sends the hidden states of new tokens, and gets what the lent blocks make of
 * them. The lender keeps the keys and values of its sequences until the stream ends. How many values a token has follows from the model.
 */
export const LENDING_PROTOCOL = declareProtocol({
  id: '/murmuration/lending/1.0.0',
  schemas: { message: z.discriminatedUnion('type', [open, opened, refused, step, computed]) },
  deadlineMs: 'adaptive',
  discloses: 'inference',
  inSecureRun: 'refused',
})

export const lendingMessages = messages(LENDING_PROTOCOL.schemas.message)
