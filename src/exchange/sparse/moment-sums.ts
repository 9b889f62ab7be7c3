import type { Clock } from '../../core/time/clock.ts'
import { simdFor } from '../../core/vectors/arena.ts'
import { copyVector } from '../../core/vectors/vector.ts'
import { multiplyBothSides } from './directions.ts'
import { type Block, edgesOf, inTurns, type Range, rowsOf } from './ranges.ts'

// Adam scales a faint gradient, such as that against a class which a site lacks, up to a full step. So sites share their second moments,
// as the means of each block's rows and columns (Shazeer and Stern 2018, arXiv:1804.04235), in a byte each.

/** How a mean is coded in a byte: logarithmically, with the code `ofOne` for 1. The code 0 stands for zero. */
const CODES = { perOctave: 3, ofOne: 200 }
const MEANS = Float32Array.from({ length: 256 }, (_, code) => code && 2 ** ((code - CODES.ofOne) / CODES.perOctave))

/** How far an optimizer moves towards the result of `aimAtSwarm`. It has made a step since it was read, which must still count. */
export const MOMENT_SHARE = 7 / 8

/** A site's own detail is scaled up by at most this: where its gradients are faint, it says little. */
export const MOST_SCALED = 4

/** The largest ratio, which is finite in float32. Infinity times zero would give NaN. */
const LARGEST_RATIO = 1e38

/** Returns the number of bytes of a range's `Update.sums`. */
export const sumsLength = ({ blocks }: Range): number => blocks.reduce((sum, block) => sum + edgesOf(block), 0)

/** This site's second moments in short: for each block of a range, the means of its columns and then of its rows. */
export interface OwnSums {
  means: Float32Array
  /** The means as they travel, in a byte each. */
  codes: Uint8Array
}

/**
 * Shares Adam's second moments between sites under `sparse`. It reduces this site's to row and column means, and later
 * rescales them to the swarm's means, in one sweep each.
 */
export class MomentSums {
  readonly #clock: Pick<Clock, 'turn'>
  /** A value for each column and row of a block. Never in use across a turn of the event loop. */
  readonly #factors: Float32Array
  readonly #means: Float32Array

  constructor(ranges: readonly Range[], allocate: (length: number) => Float32Array, clock: Pick<Clock, 'turn'>) {
    const longest = ranges.flatMap(({ blocks }) => blocks).reduce((most, block) => Math.max(most, edgesOf(block)), 1)
    this.#clock = clock
    this.#factors = allocate(longest)
    this.#means = allocate(longest)
  }

  /** Computes and codes the row and column means of a range's second moments. */
  async measure(range: Range, second: Float32Array): Promise<OwnSums> {
    const means = new Float32Array(sumsLength(range))
    const codes = new Uint8Array(means.length)
    let at = 0
    await inTurns(this.#clock, range.blocks, block => {
      copyVector(means.subarray(at), this.#meansOf(block, second))
      codes.set(codeMeans(means.subarray(at, at + edgesOf(block))), at)
      at += edgesOf(block)
    })
    return { means, codes }
  }

  /** Turns a site's second moments into the target for `MOMENT_SHARE`: the swarm's row and column means, with half of its own detail. */
  async aimAtSwarm(range: Range, second: Float32Array, own: OwnSums, others: readonly Uint8Array[]): Promise<void> {
    let end = 0
    await inTurns(this.#clock, range.blocks, block => {
      const start = end
      end += edgesOf(block)
      factorsOf(block, start, own, others, { ratios: this.#factors, means: this.#means })
      this.#replaceMeans(block, second)
    })
  }

  #meansOf(block: Block, values: Float32Array): Float32Array {
    const { start, end, columns } = block
    const rows = rowsOf(block)
    const means = this.#means.subarray(0, columns + rows)
    const whole = end - ((end - start) % columns)
    this.#factors.fill(1 / columns, 0, columns).fill(1 / rows, columns, means.length)
    multiplyBothSides(values.subarray(start, whole), columns, this.#factors, means)
    for (let at = whole; at < end; at++) {
      means[at - whole]! += values[at]! / rows
      means[means.length - 1]! += values[at]! / columns
    }
    return means
  }

  #replaceMeans({ start, end, columns }: Block, values: Float32Array): void {
    const [ratios, means] = [this.#factors, this.#means]
    const simd = simdFor(0, values, ratios, means)
    const { fround } = Math
    for (let row = columns, at = start; at < end; row++, at += columns) {
      const [ratio, mean] = [ratios[row]!, means[row]!]
      const length = Math.min(columns, end - at)
      const whole = simd ? length & ~3 : 0
      simd?.loops.rescaleRow(
        values.byteOffset + 4 * at,
        whole,
        ratios.byteOffset,
        means.byteOffset,
        ratio,
        mean,
        MOST_SCALED / 2,
      )
      for (let i = whole; i < length; i++)
        values[at + i] =
          fround(values[at + i]! * Math.min(MOST_SCALED / 2, fround(ratio * ratios[i]!))) + fround(mean * means[i]!)
    }
  }
}

/** Codes means in a byte each. */
export function codeMeans(means: Float32Array): Uint8Array {
  const codes = new Uint8ClampedArray(means.length)
  for (let i = 0; i < codes.length; i++) codes[i] = CODES.ofOne + CODES.perOctave * Math.log2(means[i]!)
  return new Uint8Array(codes.buffer)
}

/**
 * Two numbers for each column and row of a block. A second moment's target is itself times the product of its ratios,
 * up to half of `MOST_SCALED`, plus the product of its means.
 */
type Factors = Record<'ratios' | 'means', Float32Array>

/** Returns the factors of `aimAtSwarm` for all of a range's blocks, for arithmetic on a device. */
export function swarmFactors(range: Range, own: OwnSums, others: readonly Uint8Array[]): Factors {
  const [ratios, means] = [new Float32Array(own.means.length), new Float32Array(own.means.length)]
  let at = 0
  for (const block of range.blocks) {
    factorsOf(block, at, own, others, { ratios: ratios.subarray(at), means: means.subarray(at) })
    at += edgesOf(block)
  }
  return { ratios, means }
}

/** Fills in the factors of the block whose means begin at `start`. */
function factorsOf(block: Block, start: number, own: OwnSums, others: readonly Uint8Array[], into: Factors): void {
  const { ratios, means } = into
  const end = start + edgesOf(block)
  const exact = own.means.subarray(start, end)
  const sites = [own.codes, ...others].map(codes => codes.subarray(start, end))
  const swarm = swarmMeans(exact, sites)
  let [ownSum, swarmSum] = [0, 0]
  for (let i = 0; i < exact.length; i++) {
    ownSum += exact[i]!
    swarmSum += swarm[i]!
    ratios[i] = Math.min(LARGEST_RATIO, swarm[i]! / (exact[i] || 1))
    means[i] = swarm[i]!
  }
  const [ownMean, swarmMean] = [ownSum / exact.length || 1, swarmSum / exact.length || 1]
  for (let row = block.columns; row < exact.length; row++) {
    ratios[row] = Math.min(LARGEST_RATIO, (ratios[row]! * ownMean) / swarmMean / 2)
    means[row] = swarm[row]! / swarmMean / 2
  }
}

/**
 * Averages the sites' means of one block.
 * @param exact this site's means
 * @param sites each site's codes, with this site's first
 */
function swarmMeans(exact: Float32Array, sites: readonly Uint8Array[]): Float64Array {
  const totals = sites.map(totalOf)
  // Huge moments would stop all training, and any slack in this bound would compound.
  const bound = Math.max(totals[0]!, totals.toSorted((a, b) => b - a)[1] ?? 0)
  const swarm = new Float64Array(exact.length)
  for (const [site, codes] of sites.entries()) {
    const share = Math.min(1, bound / (totals[site] || 1)) / sites.length
    for (let i = 0; i < swarm.length; i++) swarm[i]! += share * MEANS[codes[i]!]!
  }
  // Moments change by less than a code between two updates, and rounding would hold them still.
  const own = sites[0]!
  for (let i = 0; i < swarm.length; i++) if (own[i]! > 0) swarm[i]! *= exact[i]! / MEANS[own[i]!]!
  return swarm
}

function totalOf(codes: Uint8Array): number {
  let total = 0
  for (let i = 0; i < codes.length; i++) total += MEANS[codes[i]!]!
  return total
}
