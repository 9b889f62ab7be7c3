import { pack, packedLength, unpack } from './packed-integers.ts'
import type { OpenSums } from './sliced-sums.ts'

/**
 * The range of the integers, in multiples of the scale. Narrow ones can have little headroom, since what they cut off
 * stays with the site for a later sum.
 */
const HEADROOM = { narrow: 1.25, wide: 16 }

/** A squared maximum travels in these units of the squared scale, and is clipped so that the sum fits a word. */
const SQUARES = { units: 2 ** 18, most: 2 ** 12 }

/** A scale that has changed by a factor beyond these is measured again before its next use, at most so often. */
const SETTLED = { least: 1 / 8, most: 4, sums: 6 }

/** Units and their inverses must fit float32. */
const SCALES = { first: 0.01, least: 1e-30, most: 1e30 }

/** The root mean square of the sites' largest magnitudes, as of the last sum. It is itself a sum, so it shows no single site's. */
export class Scale {
  value = SCALES.first
  isSettled = false

  encode(largest: number, weight: number): number {
    const ratio = largest / this.value
    return Math.ceil(weight * SQUARES.units * Math.min(SQUARES.most, ratio * ratio))
  }

  update(sum: number): void {
    const before = this.value
    if (sum > 0) this.value = Math.max(SCALES.least, Math.min(SCALES.most, before * Math.sqrt(sum / SQUARES.units)))
    this.isSettled = this.value >= SETTLED.least * before && this.value <= SETTLED.most * before
  }
}

export interface Summand {
  values: Float32Array
  /** The vector that gets the weighted mean, and is untouched if the sum fails. It may be `values`. */
  mean: Float32Array
  scale: Scale
  /** The bits of each integer in the sum: at most 16, or 32, which leaves `values` as they are. */
  bits: number
  /** What remains in `values`: see `Rounding`. @default 1, which leaves the rounding error */
  keep?: 0 | 1
}

export interface MeanInit {
  sum: OpenSums['sum']
  /**
   * This site's weight; those of all sites add up to 1. The site may fill only that share of the range, so no sum
   * overflows.
   */
  weight: number
  /** Room for at least a word for each value and each summand. */
  scratch: Int32Array
}

export const largestInteger = (bits: number): number => 2 ** (bits - 1) - 1

const unitOf = ({ scale, bits }: Summand): number =>
  (HEADROOM[bits === 32 ? 'wide' : 'narrow'] * scale.value) / largestInteger(bits)

/** The weighted mean of some vectors, as one sum of integers on public scales. */
export async function scaledMean(summands: readonly Summand[], init: MeanInit): Promise<void> {
  const { sum, weight, scratch } = init
  await settleScales(summands, init)
  let end = summands.length
  const packed = summands.map((summand, i) => {
    const words = scratch.subarray(end, end + packedLength(summand.values.length, summand.bits)).fill(0)
    end += words.length
    scratch[i] = weight > 0 ? summand.scale.encode(encode(summand, weight, words), weight) : 0
    return words
  })
  await sum(scratch.subarray(0, end))
  for (const [i, summand] of summands.entries()) {
    const [{ mean, bits, scale }, words, unit] = [summand, packed[i]!, unitOf(summand)]
    if (bits < 32) unpack(words, mean, { bits, unit })
    else for (let at = 0; at < mean.length; at++) mean[at] = words[at]! * unit
    scale.update(scratch[i]!)
  }
}

async function settleScales(summands: readonly Summand[], { sum, weight }: MeanInit): Promise<void> {
  const open = summands.filter(({ scale }) => !scale.isSettled)
  const largest = open.map(({ values }) => largestMagnitude(values))
  for (let sums = 0; sums < SETTLED.sums && open.some(({ scale }) => !scale.isSettled); sums++) {
    const words = Int32Array.from(open, ({ scale }, i) => scale.encode(largest[i]!, weight))
    await sum(words)
    for (const [i, { scale }] of open.entries()) scale.update(words[i]!)
  }
}

/** Rounds a summand's weighted values into `words`. @returns their largest magnitude before weighting */
function encode(summand: Summand, weight: number, words: Int32Array): number {
  const { values, bits, keep = 1 } = summand
  const [unit, limit] = [unitOf(summand) / weight, Math.floor(weight * largestInteger(bits))]
  if (bits < 32) return pack(values, words, { bits, unit, limit, keep })
  // Values are rounded towards zero, so that the change of a running variance cannot make it negative.
  for (let i = 0; i < values.length; i++) words[i] = Math.trunc(Math.max(-limit, Math.min(limit, values[i]! / unit)))
  return largestMagnitude(values)
}

function largestMagnitude(values: Float32Array): number {
  let most = 0
  for (let i = 0; i < values.length; i++) most = Math.max(most, Math.abs(values[i]!))
  return most
}
