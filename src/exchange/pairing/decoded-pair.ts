import type { Clock } from '../../core/time/clock.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { boundsLength, type Codec } from '../compression/codec.ts'
import { receiveValues } from '../compression/streaming.ts'
import { correctReceived } from './correct-received.ts'
import type { Difference, Encoded, PairValues } from './pair-values.ts'
import type { View } from './view.ts'

/**
 * Exchanges a pair's values with any codec, and decodes both vectors as they travel. Each vector's error bound counts.
 */
export class DecodedPair implements PairValues {
  readonly own: Float32Array<SharedArrayBuffer>
  /** The codec, which may be changed between two exchanges. */
  codec: Codec
  readonly #clock: Clock
  readonly #received: Float32Array<SharedArrayBuffer>
  readonly #ownBounds: Float32Array
  readonly #bounds: Float32Array

  /** @param longest the number of values in the longest view */
  constructor(
    { parameters, clock }: Pick<AveragerComponents, 'parameters' | 'clock'>,
    longest: number,
    codec: Codec,
    own: Float32Array<SharedArrayBuffer> = parameters.allocate(longest),
  ) {
    this.codec = codec
    this.#clock = clock
    this.own = own
    this.#received = parameters.allocate(longest)
    this.#ownBounds = parameters.allocate(boundsLength(longest))
    this.#bounds = parameters.allocate(boundsLength(longest))
  }

  async encode(view: View): Promise<Encoded> {
    const own = this.own.subarray(0, view.length)
    const { step } = await view.snapshot(own)
    return { step, chunks: this.#decodedToo(own) }
  }

  async receive(channel: Channel, length: number, signal: AbortSignal): Promise<void> {
    const bounds = this.#bounds.subarray(0, boundsLength(length))
    await receiveValues(channel, this.codec, this.#received.subarray(0, length), signal, bounds)
  }

  async difference(partner: PeerId, length: number): Promise<Difference> {
    const [half, values] = [this.#received.subarray(0, length), this.own.subarray(0, length)]
    const bounds = this.#bounds.subarray(0, boundsLength(length))
    addScaled(bounds, this.#ownBounds.subarray(0, bounds.length), 1)
    const { distance, size } = await correctReceived(partner, half, values, bounds, this.#clock)
    return { half, distance, own: { values, size } }
  }

  /** Decodes each chunk over the values that it was made of: they become what the partner has. */
  *#decodedToo(own: Float32Array): Generator<Uint8Array> {
    const decoder = this.codec.lossless ? undefined : this.codec.decoder(own, this.#ownBounds)
    for (const chunk of this.codec.encode(own)) {
      decoder?.write(chunk)
      yield chunk
    }
    decoder?.end()
  }
}
