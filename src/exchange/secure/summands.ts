import { MurmurError } from '../../core/errors.ts'
import type { TensorSlot } from '../../core/layout.ts'
import { plausibleDistance, requireFinite } from '../aggregation/plausible.ts'
import type { OpenSums } from '../sums/sliced-sums.ts'
import { wordsOf } from '../sums/words.ts'

// A secure sum adds fixed-point numbers of a narrow range. This fits changes and moments into it.

export const RESOLUTION = 2 ** -20

/** The limit below which each member's values must stay, so that their sum fits 32 bits. */
const largestSummand = (members: number): number => ((2 ** 31 - members) * RESOLUTION) / members

/** A running variance may be in the millions, so a statistic travels as its quotient and remainder by this. */
const RADIX = 8

/** The factor on a second moment's root, which brings the resolution to Adam's epsilon. */
const ROOT_SCALE = 64

/** The factor on small changes, so that a step at a rate of 1e-7 is not rounded away. */
export const FINE_SCALE = 256

/** What the members of a sum have agreed on. */
export interface FixedPoint {
  /** Changes are measured from these values. */
  origin: Float32Array
  scale: number
  members: number
}

/** What a site adds to the sum: its weighted changes and statistics, the quotients of the latter, and its weight. */
export class Summands {
  readonly length: number
  readonly #parameters: number
  readonly #statistics: readonly number[]

  constructor(parameters: number, tensors: readonly TensorSlot[]) {
    this.#parameters = parameters
    this.#statistics = tensors.flatMap(({ statistic, offset, length }) =>
      statistic ? Array.from({ length }, (_, i) => offset + i) : [],
    )
    this.length = parameters + this.#statistics.length + 1
  }

  /** Writes this site's summands into `into`. @returns false if the sum could overflow */
  encode(own: Float32Array, weight: number, { origin, scale, members }: FixedPoint, into: Float32Array): boolean {
    const exact = Math.round(weight / RESOLUTION) * RESOLUTION
    for (let i = 0; i < own.length; i++) into[i] = exact * scale * (own[i]! - origin[i]!)
    for (const [i, at] of this.#statistics.entries()) {
      const quotient = Math.round((exact * own[at]!) / RADIX)
      into[at] = exact * own[at]! - RADIX * quotient
      into[this.#parameters + i] = quotient * RESOLUTION
    }
    into[this.length - 1] = exact
    const most = largestSummand(members)
    return into.every(value => Math.abs(value) < most)
  }

  /** The weighted mean of the parameters, from the plain mean of the summands. */
  decode(mean: Float32Array, { origin, scale }: FixedPoint): Float32Array {
    const weight = mean[this.length - 1]!
    const values = new Float32Array(this.#parameters)
    for (let i = 0; i < values.length; i++) values[i] = origin[i]! + mean[i]! / (scale * weight)
    for (const [i, at] of this.#statistics.entries())
      values[at] = (mean[at]! + (RADIX * mean[this.#parameters + i]!) / RESOLUTION) / weight
    return values
  }

  /**
   * Sets the statistics in a change to zero. Added to a site's own variance, the change of another one could make it
   * negative.
   */
  omitStatistics(change: Float32Array): void {
    for (const at of this.#statistics) change[at] = 0
  }

  /**
   * Refuses a mean that is not finite, or too far from this site's parameters. Statistics are not compared, since they
   * may rightly grow a thousandfold in one averaging round.
   * @throws MurmurError `MESSAGE_INVALID`, `VALUES_INVALID`
   */
  requirePlausible(mean: Float32Array, own: Float32Array, scratch: Float32Array): void {
    requireFinite(mean)
    scratch.set(mean)
    for (const at of this.#statistics) scratch[at] = own[at]!
    plausibleDistance('a round', scratch, own)
  }
}

/** Replaces what `encode` or `encodeRoots` wrote by the mean of all members'. */
export async function fixedPointMean(values: Float32Array, sums: OpenSums, members: number): Promise<void> {
  const words = wordsOf(values)
  for (let i = 0; i < values.length; i++) words[i] = Math.round(values[i]! / RESOLUTION)
  await sums.sum(words)
  for (let i = 0; i < values.length; i++) values[i] = (words[i]! * RESOLUTION) / members
}

export function overflowError(members: number): MurmurError {
  const message = `A parameter of this site changed too much for a secure sum of ${members} sites, which takes changes below ${Math.round(largestSummand(members))} a round: check the learning rate and the scale of the inputs`
  return new MurmurError({ code: 'VALUES_INVALID', message })
}

/**
 * Writes the scaled roots of second moments into `into`. It rounds up, since a second moment of zero would make the
 * next step huge.
 */
export function encodeRoots(second: Float32Array, members: number, into: Float32Array): void {
  const most = largestSummand(members) / 2
  for (let i = 0; i < second.length; i++)
    into[i] = Math.min(most, Math.ceil((ROOT_SCALE * Math.sqrt(second[i]!)) / RESOLUTION) * RESOLUTION)
}

/**
 * Replaces `second` with the squares of the mean roots. No true mean is below this site's share of it, so that is the
 * floor, whether roots were cut off or a member lied.
 */
export function decodeRoots(mean: Float32Array, members: number, second: Float32Array): void {
  const most = largestSummand(members)
  for (let i = 0; i < second.length; i++)
    second[i] = Math.max(second[i]! / members ** 2, (Math.min(most, Math.abs(mean[i]!)) / ROOT_SCALE) ** 2)
}
