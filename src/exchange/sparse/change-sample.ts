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

const PROJECTION = Float32Array.from({ length: SAMPLED }, (_, i) => scramble(SAMPLED + i) - 1 / 2)

/** The number of set bits in each byte. */
const ONES = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length)

/** The number of steps after which a change counts half in `waitedSteps`. */
const HALF_LIFE = 200

const sumOfSizes = (values: Float32Array): number => values.reduce((sum, value) => sum + Math.abs(value), 0)

export const sketchesLength = ({ matrices }: Range): number => SKETCH_BYTES * matrices.length

/**
 * Tracks a tensor's change at 1,024 fixed indices, which are the same at all sites. From this sample, `sparse`
 * averaging estimates how alike the sites' changes are, and how much of this site's change has been delivered.
 */
export class ChangeSample {
  /** The sampled indices within the range, in ascending order. */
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
  /** Decaying sums of the changes' sizes, and of those sizes times the steps for which they were unsent. */
  #queue = { entered: 0, waited: 0 }
  #sketch: Uint8Array | undefined

  constructor({ start, end }: Span) {
    this.#places = Uint32Array.from(this.#latest, (_, i) => start + ((i + scramble(i)) * (end - start)) / SAMPLED)
  }

  get hasChanged(): boolean {
    return this.#changed.some(Boolean)
  }

  /**
   * The delivered share of the change: the projection of all that was sent on the whole change, over the latter's norm.
   * Undefined while nothing has changed.
   */
  get delivered(): number | undefined {
    const squares = sumOfSquares(this.#changed)
    return squares > 0 ? Math.min(1, Math.max(0, dotProduct(this.#sent, this.#changed) / squares)) : undefined
  }

  /** The mean number of steps for which a change has lately waited for an update, by Little's law. */
  get waitedSteps(): number {
    return this.#queue.waited / (this.#queue.entered || 1)
  }

  /** The norm of the unsent change over that of the whole change. */
  get remainder(): number {
    return Math.sqrt(sumOfSquares(this.#owed) / (sumOfSquares(this.#changed) || 1))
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

  /** Call it after each update during training, and after `onUnsent`. @param steps the steps since the last one */
  onPublished(steps: number): void {
    const [memory, fresh] = [0.5 ** (steps / HALF_LIFE), sumOfSizes(this.#fresh)]
    const { entered, waited } = this.#queue
    this.#queue = {
      entered: memory * entered + fresh,
      waited: memory * waited + steps * (sumOfSizes(this.#owed) + fresh / 2),
    }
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
