/** How numbers become sizes and colours. */

/** Levels of colour: few enough that every look of a node is drawn once and then copied. */
export const LEVELS = 16

/** The level of a peer without a value, which is drawn hollow. */
export const UNKNOWN = -1

/** The level for when no measure is shown, so that the colour is that of the peer's state. */
export const STATE = -2

export interface Domain {
  readonly low: number
  readonly high: number
}

/** The range of values over which a colour scale is spread. */
export interface Range {
  /** Where the range begins. @default the least value */
  readonly from?: number
  /** The least extent of the range, so that values that differ by much less look alike. */
  readonly least: number
}

/** The least and the greatest finite value, widened to the range; undefined where there is none. */
export function domainOf(values: Iterable<number | null>, range: Range): Domain | undefined {
  let low = Infinity
  let high = -Infinity
  for (const value of values) {
    if (value === null || !Number.isFinite(value)) continue
    if (value < low) low = value
    if (value > high) high = value
  }
  if (low > high) return undefined
  const from = range.from ?? Math.min(low, (low + high - range.least) / 2)
  return { low: from, high: Math.max(high, from + range.least) }
}

/** The colour level of a value; one in the middle where all values are the same; UNKNOWN where there is no number. */
export function levelOf(value: number | null, domain: Domain | undefined): number {
  if (value === null || Number.isNaN(value) || !domain) return UNKNOWN
  if (domain.high === domain.low) return LEVELS >> 1
  const share = (value - domain.low) / (domain.high - domain.low)
  return Math.round(Math.min(1, Math.max(0, share)) * (LEVELS - 1))
}

/** Radius in pixels at scale 1: the disc's area grows with throughput. Where no peer trains, all are of middle size. */
export function radiusOf(throughput: number | null, greatest: number): number {
  const share = greatest <= 0 ? 0.5 : Math.min(1, Math.max(0, (throughput ?? 0) / greatest))
  return Math.sqrt(MIN_RADIUS ** 2 + share * (MAX_RADIUS ** 2 - MIN_RADIUS ** 2))
}

const MIN_RADIUS = 8
export const MAX_RADIUS = 17

/** How much nodes shrink and grow with the view: less than the distances between them. */
export function nodeScale(scale: number): number {
  return Math.min(2.4, Math.max(0.24, scale ** 0.72))
}

/** The colour of each level: between the stops of a ramp, written `rgb(1, 2, 3)`, in equal steps. */
export function rampColours(stops: readonly string[]): string[] {
  const rgb = stops.map(stop => (stop.match(/[\d.]+/g) ?? []).slice(0, 3).map(Number))
  return Array.from({ length: LEVELS }, (_, level) => {
    const at = (level / (LEVELS - 1)) * (rgb.length - 1)
    const i = Math.min(rgb.length - 2, Math.floor(at))
    const mixed = rgb[i]!.map((from, channel) => Math.round(from + ((rgb[i + 1]?.[channel] ?? from) - from) * (at - i)))
    return `rgb(${mixed.join(' ')})`
  })
}
