import type { Clock } from '../../core/clock.ts'
import { type Block, edgesOf, inTurns, type Part, rowsOf } from './parts.ts'

// Adam scales a faint gradient, such as that against a class which a site lacks, up to a full step. So sites share their second moments,
// as the means of each block's rows and columns (Shazeer and Stern 2018, arXiv:1804.04235), in a byte each.

const CODES = { perOctave: 3, ofOne: 200 }
const MEANS = Float32Array.from({ length: 256 }, (_, code) => code && 2 ** ((code - CODES.ofOne) / CODES.perOctave))

/** How far an optimizer moves towards the result of `aimAtSwarm`. It has made a step since it was read, which must still count. */
export const MOMENT_SHARE = 7 / 8

/** A site's own detail is scaled up by at most this: where its gradients are faint, it says little. */
const MOST_SCALED = 4

export const sumsLength = ({ blocks }: Part): number => blocks.reduce((sum, block) => sum + edgesOf(block), 0)

/** @param second the part's second moments */
export async function encodeSums(part: Part, second: Float32Array, clock: Pick<Clock, 'turn'>): Promise<Uint8Array> {
  const codes = new Uint8ClampedArray(sumsLength(part))
  let at = 0
  await inTurns(clock, part.blocks, block => {
    for (const mean of meansOf(block, second)) codes[at++] = CODES.ofOne + CODES.perOctave * Math.log2(mean)
  })
  return new Uint8Array(codes.buffer)
}

/** Turns a site's second moments into the target for `MOMENT_SHARE`: the swarm's row and column means, with half of its own detail. */
export async function aimAtSwarm(
  part: Part,
  second: Float32Array,
  sums: { own: Uint8Array; others: readonly Uint8Array[] },
  clock: Pick<Clock, 'turn'>,
): Promise<void> {
  let at = 0
  await inTurns(clock, part.blocks, block => {
    const length = edgesOf(block)
    const sites = [sums.own, ...sums.others].map(codes =>
      new Float64Array(codes.subarray(at, at + length)).map(code => MEANS[code]!),
    )
    at += length
    const totals = sites.map(sumOf)
    // Huge moments would stop all training, and any slack in this bound would compound.
    const bound = Math.max(totals[0]!, totals.toSorted((a, b) => b - a)[1] ?? 0)
    const shares = totals.map(total => Math.min(1, bound / (total || 1)) / sites.length)
    const exact = meansOf(block, second)
    const swarm = sites[0]!.map((coded, i) => {
      // Moments change by less than a code between two updates, and rounding would hold them still.
      const unrounded = coded > 0 ? exact[i]! / coded : 1
      return unrounded * sites.reduce((sum, means, site) => sum + shares[site]! * means[i]!, 0)
    })
    replaceMeans(block, second, exact, swarm)
  })
}

/** Of the columns, then of the rows. */
function meansOf(block: Block, values: Float32Array): Float64Array {
  const { start, end, columns } = block
  const rows = rowsOf(block)
  const sums = new Float64Array(columns + rows)
  for (let row = 0, at = start; row < rows; row++) {
    let sum = 0
    for (let column = 0; column < columns && at < end; column++, at++) {
      const value = values[at]!
      sum += value
      sums[column]! += value
    }
    sums[columns + row] = sum
  }
  return sums.map((sum, i) => sum / (i < columns ? rows : columns))
}

function replaceMeans(
  { start, end, columns }: Block,
  values: Float32Array,
  own: Float64Array,
  swarm: Float64Array,
): void {
  const [ownMean, swarmMean] = [sumOf(own) / own.length || 1, sumOf(swarm) / swarm.length || 1]
  const ratios = swarm.map((mean, i) => mean / (own[i] || 1))
  for (let row = columns, at = start; at < end; row++) {
    const rowRatio = (ratios[row]! * ownMean) / swarmMean
    const swarmRow = swarm[row]! / swarmMean
    for (let column = 0; column < columns && at < end; column++, at++)
      values[at] = (values[at]! * Math.min(MOST_SCALED, rowRatio * ratios[column]!) + swarmRow * swarm[column]!) / 2
  }
}

const sumOf = (values: Float64Array): number => values.reduce((sum, value) => sum + value, 0)
