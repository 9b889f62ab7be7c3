import { remember } from '../../core/math/remember.ts'
import type { PeerId } from '../../network/transport.ts'
import { sampleOf } from './value-sample.ts'

/** The number of partners whose distances are remembered: enough for a median, few enough to follow a change. */
const REMEMBERED = 16

/** The radius, in multiples of how far away the others are, and of how far this peer's own steps can have taken two peers apart. */
const SLACK = 1.5

/**
 * The quantile of the other partners' distances that sets the radius. Those beyond it may be lying; if more are far
 * away, the swarm was split.
 */
const NEAR = 2 / 3

/** The least radius while fewer than two other partners are known, as a share of this peer's size: honest ones were 0.007 to 0.044 apart. */
const FIRST = 0.05

/** The largest radii that others and this peer's own steps can bring about, as shares of its size: unrelated models are 1.4 apart. */
const LARGEST = { byOthers: 0.5, bySteps: 1 }

/**
 * A partner beyond this many `radii` does not seem to learn the same as this peer, and one beyond this many times the
 * peer's own size certainly does not. Models that hold only noise are 1.4 sizes apart, and one with flipped signs is 2
 * away.
 */
export const FAR = { radii: 2, sizes: 1.5 }

/** This peer's values or a `ValueSample` of them, and the root mean square of all. */
export interface OwnValues {
  values: Float32Array
  size: number
}

/**
 * How far from a peer's own values a partner's may be and still count in full, for one shard. It follows from the distances of the
 * other partners, one for each, so that a liar cannot shift it however often it comes; and from this peer's own steps, which nobody
 * else can shift: at the start of a run, and when the learning rate rises, distances grow faster than partners are met. Where steps are
 * mostly noise, as with private data, two peers walk at random, and an average with another takes back half of the variance.
 */
export class ClippingRadius {
  /** The root mean square distance to each partner at their last meeting, the latest last. */
  readonly #distances = new Map<PeerId, number>()
  /** Some of this peer's values as its last exchange left them. */
  #sample: Float32Array | undefined
  /** Variance of this peer's walk that its exchanges have left. */
  #left = 0
  readonly #hasOwnData: boolean

  /**
   * @param hasOwnData whether sites bring their own data. A site with new data then moves much faster than this one,
   * and once clipped would only drift further.
   */
  constructor(hasOwnData = false) {
    this.#hasOwnData = hasOwnData
  }

  for(partner: PeerId, { values, size }: OwnValues): number {
    const others = [...this.#distances].flatMap(([peer, distance]) => (peer === partner ? [] : distance))
    if (size === 0) return Infinity
    // A single other partner may be the liar. Where only some coordinates travel, this peer does not know its own steps either.
    const first = this.#sample && !this.#hasOwnData ? FIRST : LARGEST.byOthers
    const near = others.length < 2 ? first * size : SLACK * distanceOfMost(others)
    const apart = SLACK * Math.sqrt(2 * this.#walked(values))
    return Math.max(Math.min(LARGEST.byOthers * size, near), Math.min(LARGEST.bySteps * size, apart))
  }

  /**
   * Records a meeting, and returns the weight of a partner that moves only this peer: 1 within the radius, and beyond
   * it as if the partner stood at its edge. One further away than an unrelated model counts the less, the further it
   * is. Where both sides of a pair have to agree on a weight, use `PartnerTrust`.
   */
  weigh(partner: PeerId, distance: number, own: OwnValues): number {
    const radius = this.for(partner, own)
    this.met(partner, distance)
    const clipped = distance <= radius ? 1 : radius / distance
    return distance <= FAR.sizes * own.size ? clipped : clipped * Math.min(1, FAR.radii * clipped)
  }

  met(partner: PeerId, distance: number): void {
    remember(this.#distances, partner, distance, REMEMBERED)
  }

  /** Notes the values from which this peer's next steps begin: `own`, moved by `scale * delta` if that was applied. */
  begin(own: Float32Array, delta?: Float32Array, scale = 1): void {
    this.#left = this.#walked(own) / 2
    const moved = delta && sampleOf(delta)
    this.#sample = sampleOf(own).map((value, i) => value + scale * (moved?.[i] ?? 0))
  }

  /** Variance of what this peer's own steps have changed, as far as no exchange has taken it back; 0 if that is not known. */
  #walked(own: Float32Array): number {
    const sample = this.#sample
    if (!sample) return 0
    const squares = sampleOf(own).reduce((sum, value, i) => sum + (value - sample[i]!) ** 2, 0)
    return this.#left + squares / sample.length
  }
}

function distanceOfMost(distances: readonly number[]): number {
  return distances.toSorted((a, b) => a - b)[Math.floor(NEAR * distances.length)]!
}
