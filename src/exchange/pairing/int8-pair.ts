import { copyBytes, unsharedCopy } from '../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import type { Clock } from '../../core/time/clock.ts'
import { simdFor } from '../../core/vectors/arena.ts'
import { addScaled, copyVector, SLICE } from '../../core/vectors/vector.ts'
import { type Channel, type PeerId, receiveChunks } from '../../network/transport.ts'
import { ValueSample } from '../aggregation/value-sample.ts'
import type { AveragerComponents } from '../averager.ts'
import { boundsLength, MAX_CHUNK_BYTES } from '../compression/codec.ts'
import { int8 } from '../compression/int8.ts'
import type { MeteredChannel } from '../metered-channel.ts'
import { correctInSlices } from './correct-received.ts'
import { halfCorrection } from './correction.ts'
import type { Difference, Encoded, PairValues } from './pair-values.ts'
import type { View } from './view.ts'

/**
 * Exchanges a pair's values as int8, the default. It holds both vectors encoded, and decodes and corrects them in one
 * pass. The results are those of `DecodedPair` to the bit, with three quarters of its memory and half of its passes
 * over it.
 */
export class Int8Pair implements PairValues {
  /** Room for this peer's values, which `difference` overwrites with the half correction. */
  readonly own: Float32Array<SharedArrayBuffer>
  readonly #clock: Clock
  readonly #sent: Uint8Array
  readonly #received: Uint8Array
  /** One slice of this peer's values, decoded. */
  readonly #slice: Float32Array
  /**
   * The error bounds of one slice. They are in the arena, or a partner could slow this peer down with one unusual scale
   * in each slice.
   */
  readonly #bounds: Float32Array
  readonly #ownBounds: Float32Array

  /** @param longest the number of values in the longest view */
  constructor({ parameters, clock }: Pick<AveragerComponents, 'parameters' | 'clock'>, longest: number) {
    const encoded = () => rawBytes(parameters.allocate(Math.ceil(int8.encodedLength(longest) / 4)))
    this.#clock = clock
    this.own = parameters.allocate(longest)
    this.#sent = encoded()
    this.#received = encoded()
    this.#slice = parameters.allocate(Math.min(SLICE, longest))
    this.#bounds = parameters.allocate(boundsLength(this.#slice.length))
    this.#ownBounds = parameters.allocate(boundsLength(this.#slice.length))
  }

  async encode(view: View, channel: MeteredChannel): Promise<Encoded> {
    const [sent, own] = [this.#sent.subarray(0, int8.encodedLength(view.length)), this.own.subarray(0, view.length)]
    let isEncoded = false
    const read = (values: Float32Array) => {
      isEncoded = encodeAtOnce(values, sent)
      if (!isEncoded) copyVector(own, values)
    }
    const { step } = (await channel.meter(() => view.peek?.(read))) ?? (await view.snapshot(own))
    return { step, chunks: isEncoded ? chunksOf(sent, channel) : copiedInto(sent, int8.encode(own)) }
  }

  async receive(channel: Channel, length: number, signal: AbortSignal): Promise<void> {
    let at = 0
    const store = (chunk: Uint8Array) => {
      copyBytes(this.#received, at, chunk)
      at += chunk.length
    }
    await receiveChunks(channel, int8.encodedLength(length), store, signal)
  }

  async difference(partner: PeerId, length: number): Promise<Difference> {
    const half = this.own.subarray(0, length)
    const sample = new ValueSample(length)
    const { distance, size } = await correctInSlices(partner, half, this.#clock, (piece, at) => {
      const own = this.#slice.subarray(0, piece.length)
      const [start, end] = [int8.encodedLength(at), int8.encodedLength(at + piece.length)]
      this.#correct(this.#received.subarray(start, end), this.#sent.subarray(start, end), piece, own)
      sample.take(own, at)
      return own
    })
    return { half, distance, own: { values: sample.values, size } }
  }

  /** Fills `own` with the values that were sent, and `half` with their correction. @throws MurmurError `VALUES_INVALID` */
  #correct(received: Uint8Array, sent: Uint8Array, half: Float32Array, own: Float32Array): void {
    const loops = simdFor(0, received, sent, half, own)?.loops
    if (loops?.correctInt8(received.byteOffset, sent.byteOffset, half.byteOffset, own.byteOffset, half.length)) return
    // The reference of that loop.
    const bounds = decode(received, half, this.#bounds)
    addScaled(bounds, decode(sent, own, this.#ownBounds), 1)
    halfCorrection(half, own, bounds)
  }
}

/**
 * Encodes all values in one SIMD loop. It returns false if a value is not finite, or if SIMD is missing, since the
 * trainer would then wait too long.
 */
function encodeAtOnce(values: Float32Array, bytes: Uint8Array): boolean {
  return simdFor(0, values, bytes)?.loops.encodeInt8(values.byteOffset, values.length, bytes.byteOffset) === -1
}

/** Passes chunks on, and copies them into `bytes`. */
function* copiedInto(bytes: Uint8Array, chunks: Iterable<Uint8Array>): Generator<Uint8Array> {
  let at = 0
  for (const chunk of chunks) {
    copyBytes(bytes, at, chunk)
    at += chunk.length
    yield chunk
  }
}

/**
 * Cuts bytes into chunks. A channel that does not copy them gets copies, since it may still hold them when the next
 * exchange begins.
 */
function* chunksOf(bytes: Uint8Array, { copiesChunks }: Channel): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += MAX_CHUNK_BYTES) {
    const chunk = bytes.subarray(at, at + MAX_CHUNK_BYTES)
    yield copiesChunks ? chunk : unsharedCopy(chunk)
  }
}

/** Returns the error bounds, which are the start of `room`. */
function decode(bytes: Uint8Array, into: Float32Array, room: Float32Array): Float32Array {
  const bounds = room.subarray(0, boundsLength(into.length))
  const decoder = int8.decoder(into, bounds)
  decoder.write(bytes)
  decoder.end()
  return bounds
}
