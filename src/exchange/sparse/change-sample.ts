import { dotProduct, sumOfSquares } from '../../core/vectors/vector.ts'
import type { Range, Span } from './ranges.ts'
import { widened } from './unsent.ts'

export const SKETCH_BYTES = 32

const BITS = 8 * SKETCH_BYTES
const SAMPLED = 4 * BITS

/**
 * Maps an index to [0, 1), by the finalizer of MurmurHash3. All sites must sample alike, so this belongs to the
 * protocol.
 */
function scramble(index: number): number {
  let hash = Math.imul(index ^ (index >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32
}

/** The weight of each sampled value in its bit of a sketch. */
export const PROJECTION = Float32Array.from({ length: SAMPLED }, (_, i) => scramble(SAMPLED + i) - 1 / 2)

/** The number of set bits in each byte. */
const ONES = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length)

const sumOfSizes = (values: Float32Array): number => values.reduce((sum, value) => sum + Math.abs(value), 0)

export const sketchesLength = ({ matrices }: Range): number => SKETCH_BYTES * matrices.length

/** Returns the indices within the range at which a tensor is sampled, in ascending order. */
export const sampledPlaces = ({ start, end }: Span): Uint32Array =>
  Uint32Array.from(PROJECTION, (_, i) => start + ((i + scramble(i)) * (end - start)) / SAMPLED)

/** What a tensor's sample says about its delivery. */
export interface SampleSums {
  /** The sum of the squares of the whole change so far. */
  changed: number
  /** The product of that change with what counts as delivered. */
  sent: number
  /** The sum of the squares of what is still unsent. */
  owed: number
  /** The sums of the magnitudes of what the latest update left unsent, and of the change that it added. */
  owedSize: number
  freshSize: number
}

/**
 * Tracks a tensor's change at 1,024 fixed indices, which are the same at all sites. From this sample, `sparse`
 * averaging estimates how alike the sites' changes are, and how much of this site's change has been delivered.
 */
export class ChangeSample {
  readonly #places: Uint32Array
  /** The latest change that `onCompared` got. */
  readonly #latest = new Float32Array(SAMPLED)
  /** The sum of all changes so far. */
  readonly #changed = new Float32Array(SAMPLED)
  /** The change that is still unsent. */
  readonly #owed = new Float32Array(SAMPLED)
  /** The change that counts as delivered. */
  readonly #sent = new Float32Array(SAMPLED)
  /** The change of the steps since the last update. */
  readonly #fresh = new Float32Array(SAMPLED)
  #sketch: Uint8Array | undefined

  constructor(span: Span) {
    this.#places = sampledPlaces(span)
  }

  /** @param withSizes whether to compute the sums of magnitudes, which are slow, and else zero */
  sums(withSizes: boolean): SampleSums {
    return {
      changed: sumOfSquares(this.#changed),
      sent: dotProduct(this.#sent, this.#changed),
      owed: sumOfSquares(this.#owed),
      owedSize: withSizes ? sumOfSizes(this.#owed) : 0,
      freshSize: withSizes ? sumOfSizes(this.#fresh) : 0,
    }
  }

  /** A fingerprint of the latest change's direction: the signs of its random projections (SimHash; Charikar 2002). */
  get sketch(): Uint8Array {
    this.#sketch ??= this.#project()
    return this.#sketch
  }

  #project(): Uint8Array {
    const sketch = new Uint8Array(SKETCH_BYTES)
    for (let bit = 0; bit < BITS; bit++) {
      let sum = 0
      for (let i = bit; i < SAMPLED; i += BITS) sum += PROJECTION[i]! * this.#latest[i]!
      sketch[bit >> 3]! |= Number(sum > 0) << (bit & 7)
    }
    return sketch
  }

  /**
   * Samples the change that `sketch` compares with other sites'.
   * @param change the change of the values from `start` on
   */
  onCompared(start: number, change: Float32Array): void {
    this.#gather(start, change, this.#latest, 0)
    this.#sketch = undefined
  }

  /** Samples a change as it is added to what is unsent. @param change the change of the values from `start` on */
  onChange(start: number, change: Float32Array): void {
    this.#gather(start, change, this.#changed, 1)
    this.#gather(start, change, this.#fresh, 0)
  }

  /**
   * Samples the range's unsent change.
   * @param credit the share of what has left it since the last call that counts as delivered
   */
  onUnsent(unsent: Float32Array | Uint16Array, credit: number): void {
    for (let i = 0; i < SAMPLED; i++) {
      const stored = unsent[this.#places[i]!]!
      const owed = unsent instanceof Uint16Array ? widened(stored) : stored
      this.#sent[i]! += credit * (this.#owed[i]! - owed)
      this.#owed[i] = owed
    }
  }

  #gather(start: number, values: Float32Array, into: Float32Array, keep: number): void {
    for (let i = 0; i < SAMPLED; i++) {
      const at = this.#places[i]! - start
      if (at >= 0 && at < values.length) into[i] = keep * into[i]! + values[at]!
    }
  }
}

/**
 * Estimates the mean cosine between one change and each of some others, from their sketches. Changes of zero do not
 * count, and without any pair the result is undefined.
 */
export function meanCosine(own: Uint8Array, others: readonly Uint8Array[]): number | undefined {
  const moving = own.some(Boolean) ? others.filter(sketch => sketch.some(Boolean)) : []
  return moving.length === 0 ? undefined : moving.reduce((sum, other) => sum + cosineOf(own, other), 0) / moving.length
}

function cosineOf(a: Uint8Array, b: Uint8Array): number {
  let differing = 0
  let set = 0
  for (let i = 0; i < SKETCH_BYTES; i++) {
    differing += ONES[a[i]! ^ b[i]!]!
    set += ONES[a[i]!]! + ONES[b[i]!]!
  }
  // Fewer than half of the bits differ by chance where most values rest, as in an embedding.
  const byChance = set * (1 - set / (2 * BITS))
  return differing === 0 ? 1 : Math.cos((Math.PI / 2) * (differing / byChance))
}
