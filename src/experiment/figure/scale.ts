import { range as integers } from 'd3-array'
import { type ScaleLinear, scaleLinear, scaleLog, scaleSymlog } from 'd3-scale'

/** Maps the values of an axis to pixels, and selects its ticks. */
export interface Scale {
  readonly domain: Domain
  /**
   * Returns a value's position. One outside the domain lies outside the range, and one without a logarithm gives NaN.
   */
  position(value: number): number
  readonly ticks: readonly number[]
}

export type Domain = readonly [low: number, high: number]

export interface ScaleInit {
  domain: Domain
  /** The range in pixels, which descends for a y axis. */
  range: Domain
  /** Most ticks. Must be >= 2. */
  ticks: number
}

/** Ticks at 1, 2 or 5 times a power of ten, in units of `unit`; the domain stays as it is. */
export function linearScale({ domain: given, range, ticks }: ScaleInit, unit = 1): Scale {
  const domain = widened(given)
  const round = linearTicks([domain[0] / unit, domain[1] / unit], ticks)
  return { domain, position: positions(scaleLinear().domain(domain), range), ticks: round.map(tick => tick * unit) }
}

/** Ticks at 1, 2 and 5 times the powers of ten, or at fewer of these, or else at round values. In units of `unit`. */
export function logScale({ domain: given, range, ticks }: ScaleInit, unit = 1): Scale {
  if (!(given[0] > 0)) throw new RangeError(`Expected a logarithmic axis to begin above 0, got ${given[0]}`)
  const domain = isWide(given) ? given : ([given[0] / 2, given[0] * 2] as const)
  const round = logTicks([domain[0] / unit, domain[1] / unit], ticks)
  return { domain, position: positions(scaleLog().domain(domain), range), ticks: round.map(tick => tick * unit) }
}

/**
 * Linear within about `threshold` of zero and logarithmic beyond, on both sides: shows a margin of 0.01 and a difference
 * of 2 in one figure. Webber, A bi-symmetric log transformation (2013).
 */
export function symlogScale({ domain: given, range, ticks }: ScaleInit, threshold: number): Scale {
  const domain = widened(given)
  const position = scaleSymlog(domain, range).constant(threshold).unknown(Number.NaN)
  const candidates = [
    ...powersOfTen([threshold, domain[1]]),
    ...powersOfTen([threshold, -domain[0]]).map(value => -value),
  ]
  const spacing = Math.abs(range[1] - range[0]) / (ticks + 1)
  // d3 spaces these ticks linearly. Here zero and the outermost powers come first, and the others where there is room.
  const marks = [0]
  for (const value of candidates.toSorted((a, b) => Math.abs(b) - Math.abs(a)))
    if (marks.every(mark => Math.abs(position(mark) - position(value)) >= spacing)) marks.push(value)
  return { domain, position, ticks: marks.toSorted((a, b) => a - b) }
}

/** Leaves an infinite value beyond the range, where d3's own interpolation would make it NaN. */
function positions(scale: ScaleLinear<number, number>, range: Domain): Scale['position'] {
  return scale
    .range(range)
    .interpolate((start, end) => share => start + share * (end - start))
    .unknown(Number.NaN)
}

/** Gives a domain room if its ends are equal, or differ only by rounding, so that no tick could lie between them. */
function widened([low, high]: Domain): Domain {
  if (isWide([low, high])) return [low, high]
  const room = Math.abs(low) * 0.1 || 1
  return [low - room, low + room]
}

const isWide = ([low, high]: Domain): boolean => high - low > 1e-9 * Math.abs(high)
const powersOfTen = ([low, high]: Domain): number[] =>
  integers(Math.ceil(Math.log10(low)), Math.log10(high) + 1e-9).map(exponent => Number(`1e${exponent}`))

/** Returns the finest round ticks that fit. d3 takes a count only as a hint. */
function linearTicks(domain: Domain, most: number): number[] {
  const choices = integers(2 * most, 0, -1).map(count => scaleLinear().domain(domain).ticks(count))
  return choices.find(({ length }) => length <= most) ?? []
}

function logTicks([low, high]: Domain, most: number): number[] {
  const powers = powersOfTen([low, high])
  if (powers.length >= most) return powers.filter((_, i) => i % Math.ceil(powers.length / most) === 0)
  const multiples = scaleLog()
    .domain([low, high])
    .ticks(powers.length + 1)
  const times = (factors: number[]) =>
    multiples.filter(tick => factors.includes(Number(tick.toExponential(9).split('e')[0])))
  const fitting = [[1, 2, 5], [1, 3], [1]].map(times).find(({ length }) => length >= 2 && length <= most)
  // Round values only on a short axis, where a logarithm is nearly linear: on others they crowd at the end.
  return fitting ?? linearTicks([low, high], most)
}
