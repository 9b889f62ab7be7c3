import type { Stamp } from '../../core/vectors/parameters.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { OwnValues } from '../aggregation/clipping-radius.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import type { Precision, View } from './view.ts'

/** What separates the two sides of a pair. Both know it to the bit, with opposite signs. */
export interface Difference {
  /** Half of the way from the partner's values to one's own: subtract it. The next swap overwrites it. */
  half: Float32Array<SharedArrayBuffer>
  /** Root mean square of the whole way. */
  distance: number
  /** This peer's values, as the partner decodes them. */
  own: OwnValues
}

/** A peer's values on their way to the partner. */
export interface Encoded extends Stamp {
  chunks: Iterable<Uint8Array>
}

/** Holds the values of both sides of a pair while they travel, and then finds their difference. One pair at a time. */
export interface PairValues {
  /** Room for this peer's values. Free between two pairs. */
  readonly own: Float32Array<SharedArrayBuffer>
  /** Takes note of the values with which this peer begins. */
  begin?(view: View, values: Float32Array): void
  /** What this peer asks for in its next offer. */
  wanted?(view: View): Precision | undefined
  /** Prepares for a view's precision. It is called before each exchange. */
  use?(view: View): void
  /** Takes this peer's values, to be sent on the channel. @throws MurmurError `VALUES_INVALID`, now or from the chunks */
  encode(view: View, channel: MeteredChannel): Promise<Encoded>
  /** Receives the partner's values. */
  receive(channel: Channel, length: number, signal: AbortSignal): Promise<void>
  /**
   * Computes the difference. Call it after all of `encode`'s chunks were sent and `receive` has resolved.
   * @throws MurmurError `VALUES_INVALID`, `MESSAGE_INVALID`
   */
  difference(partner: PeerId, length: number): Promise<Difference>
}
