import { MurmurError } from '../../core/errors.ts'
import type { TensorSlot } from '../../core/layout.ts'
import { plausibleDistance, requireFinite } from '../aggregation/plausible.ts'
import { largestSummand, RESOLUTION } from './secure-member.ts'

// A secure sum adds fixed-point numbers of a narrow range. This fits parameters and moments into it.

/** A running variance may be in the millions, so a statistic travels as its quotient and remainder by this. */
const RADIX = 8

/** Factor of a second moment's root, which brings the resolution to Adam's epsilon. */
const ROOT_SCALE = 64

/** What a site adds to the sum: its weighted parameters, the quotients of its statistics, and its weight. */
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

  /** @throws MurmurError `VALUES_INVALID` if a sum of so many members could overflow */
  encode(own: Float32Array, { weight, members }: { weight: number; members: number }, into: Float32Array): void {
    const exact = Math.round(weight / RESOLUTION) * RESOLUTION
    for (let i = 0; i < own.length; i++) into[i] = exact * own[i]!
    for (const [i, at] of this.#statistics.entries()) {
      const quotient = Math.round(into[at]! / RADIX)
      into[at] = into[at]! - RADIX * quotient
      into[this.#parameters + i] = quotient * RESOLUTION
    }
    into[this.length - 1] = exact
    const most = largestSummand(members)
    if (into.every(value => Math.abs(value) < most)) return
    const message = `A parameter of this site is too large for a secure sum of ${members} sites, which takes weights below ${most}: check the learning rate and the scale of the inputs`
    throw new MurmurError({ code: 'VALUES_INVALID', message })
  }

  /** The weighted mean of the parameters, from the plain mean of the summands. */
  decode(mean: Float32Array): Float32Array {
    const values = mean.slice(0, this.#parameters)
    for (const [i, at] of this.#statistics.entries())
      values[at] = values[at]! + (RADIX * mean[this.#parameters + i]!) / RESOLUTION
    const weight = mean[this.length - 1]!
    for (let i = 0; i < values.length; i++) values[i] = values[i]! / weight
    return values
  }

  /** Statistics have no say, since they may rightly grow a thousandfold in one round. @throws MurmurError `MESSAGE_INVALID`, `VALUES_INVALID` */
  requirePlausible(mean: Float32Array, own: Float32Array, scratch: Float32Array): void {
    requireFinite(mean)
    scratch.set(mean)
    for (const at of this.#statistics) scratch[at] = own[at]!
    plausibleDistance('a round', scratch, own)
  }
}

/** Rounds up, since a second moment of zero would make the next step huge. */
export function encodeRoots(second: Float32Array, members: number, into: Float32Array): void {
  const most = largestSummand(members) / 2
  for (let i = 0; i < second.length; i++)
    into[i] = Math.min(most, Math.ceil((ROOT_SCALE * Math.sqrt(second[i]!)) / RESOLUTION) * RESOLUTION)
}

/** Replaces `second`. No true mean is below this site's part of it, whether roots were cut off or a member lied. */
export function decodeRoots(mean: Float32Array, members: number, second: Float32Array): void {
  const most = largestSummand(members)
  for (let i = 0; i < second.length; i++)
    second[i] = Math.max(second[i]! / members ** 2, (Math.min(most, Math.abs(mean[i]!)) / ROOT_SCALE) ** 2)
}
