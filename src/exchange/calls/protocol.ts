import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import type { PeerId } from '../../network/transport.ts'

// The limits and messages that the protocols of pipeline and tensor parallelism have in common.

/**
 * The most calls that a peer serves at once, in all and from one caller, for each stage or slice of the model. That is
 * more than an honest caller has micro-batches under way.
 */
export const MOST_CALLS = { all: 16, ofPeer: 4 }

/** The milliseconds without progress that a host allows for receiving a call's message, and again for its values. */
export const RECEIVING_MS = 10_000

/**
 * The milliseconds without progress, for each stage or slice of the model, after which a host gives a call up, whatever
 * its caller thinks. Callers wait longer the more stages a micro-batch still has to pass.
 */
export const LONGEST_CALL = 300_000

/** A loss in nats per token. It is bounded like a float32, so that the sum of many is finite. */
export const loss = z
  .number()
  .min(-(2 ** 128))
  .max(2 ** 128)

export const refused = z.strictObject({
  type: z.literal('refused'),
  /** Why the call was refused. `invalid` means that the loss, or values on the way to it, are not finite. */
  reason: z.enum(['busy', 'mismatch', 'invalid', 'failed']),
})

export type Refusal = z.infer<typeof refused>['reason']

/** The error when a host answers that it does not take a call, or could not complete it. */
export class CallRefused extends MurmurError {
  readonly reason: Refusal

  constructor(peer: PeerId, reason: Refusal) {
    super({ code: 'PEER_UNREACHABLE', message: `Peer ${peer} refused: ${reason}` })
    this.reason = reason
  }
}
