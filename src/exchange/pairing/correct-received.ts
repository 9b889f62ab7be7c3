import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { roughSumOfSquares, SLICE } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { requirePlausible } from '../aggregation/plausible.ts'
import { boundsLength } from '../compression/codec.ts'
import { halfCorrection } from './correction.ts'

/** The number of values that are corrected between two turns of the event loop. */
const TURN = 8 * SLICE

/**
 * Overwrites `received` with half of the way from a partner's values to one's own: see `halfCorrection`. It lets the
 * event loop turn now and then.
 * @returns root mean squares of the whole way, and of one's own values
 * @throws MurmurError `VALUES_INVALID` if `own` is not finite, `MESSAGE_INVALID` if the partner is too far to be of this run
 */
export async function correctReceived(
  peer: PeerId,
  received: Float32Array,
  own: Float32Array,
  errorBounds: Float32Array,
  clock: Clock,
): Promise<{ distance: number; size: number }> {
  return await correctInSlices(peer, received, clock, (half, at) => {
    const values = own.subarray(at, at + half.length)
    halfCorrection(half, values, errorBounds.subarray(boundsLength(at)))
    return values
  })
}

/**
 * Works like `correctReceived`, but the caller computes each slice, wherever the values come from.
 * @param correct fills the slice of `halves` that begins at `at`, and returns this peer's values of that slice
 */
export async function correctInSlices(
  peer: PeerId,
  halves: Float32Array,
  clock: Clock,
  correct: (half: Float32Array, at: number) => Float32Array,
): Promise<{ distance: number; size: number }> {
  const { length } = halves
  let squares = 0
  let ownSquares = 0
  for (let at = 0; at < length; at += SLICE) {
    const half = halves.subarray(at, at + SLICE)
    const values = correct(half, at)
    squares += 4 * roughSumOfSquares(half)
    ownSquares += roughSumOfSquares(values)
    if (at % TURN === 0) await clock.turn()
  }
  if (!Number.isFinite(squares)) {
    throw new MurmurError({
      code: 'VALUES_INVALID',
      message: "This peer's parameters contain NaN or infinity: lower the learning rate",
    })
  }
  const distance = Math.sqrt(squares / Math.max(1, length))
  const size = Math.sqrt(ownSquares / Math.max(1, length))
  requirePlausible(`peer ${peer}`, distance, size)
  return { distance, size }
}
