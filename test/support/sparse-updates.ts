import { random } from '../../src/core/math/random.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { sketchesLength } from '../../src/exchange/sparse/change-sample.ts'
import { lengthOf, type Range } from '../../src/exchange/sparse/ranges.ts'
import { Selector } from '../../src/exchange/sparse/selection.ts'
import type { Update } from '../../src/exchange/sparse/update.ts'

export const clock = systemClock

export function noise(length: number, seed: string, size = 0.01) {
  const stream = random(seed)
  return new Float32Array(length).map(() => size * stream.normal())
}

/** The largest of these values, without any bound. */
export async function updateOf(
  range: Range,
  values: Float32Array,
  density: number,
  allocate = (length: number): Float32Array => new Float32Array(length),
): Promise<Update> {
  const { chunks, norm } = await new Selector({ allocate, clock, random: random(0) }, range.length).select(
    range,
    values,
    density,
  )
  return {
    part: range,
    weight: 0,
    size: norm,
    scale: 1,
    change: norm,
    affordable: 1,
    linkMs: 0,
    sketches: new Uint8Array(sketchesLength(range)),
    directions: new Int8Array(),
    chunks,
    statistics: new Float32Array(lengthOf(range.statistics)),
    sums: new Uint8Array(),
  }
}
