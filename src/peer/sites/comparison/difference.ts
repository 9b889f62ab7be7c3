import { median } from '../../../core/math/median.ts'
import { type Difference, MEASURES, type Reading } from '../../member/vitals.ts'

/** Lets a ratio of exactly the tolerance count despite rounding: 0.03 / 0.003 is just below 10. */
const ROUNDING = 1 - 1e-6

/**
 * Gradients may differ by this many times the tolerance, unless the losses differ too. Data with a single class gave 22
 * times the gradient of data with ten.
 */
const CLASSES = 5

type Readings = readonly Reading[]

interface Comparison extends Pick<Difference, 'measure' | 'of'> {
  size: number
  /** The number of sites that have this reading, this one included. */
  sites: number
  /** The readings of the sites that are below this one, and above it, by more than the tolerance. */
  lower: number[]
  higher: number[]
}

/**
 * Finds the reading (such as the learning rate or gradient size) in which this site's training differs from the
 * others'. A site is left out of averaging if a reading is `tolerance` times above, or below, those of more than half
 * of all sites. Against exactly half, nobody can tell who is right, so the higher side only warns.
 */
export function findDifference(own: Readings, others: readonly Readings[], tolerance: number): Difference | undefined {
  const found = compare(own, others, tolerance).flatMap(({ measure, of, size, sites, lower, higher }) => {
    const apart = 2 * higher.length > sites ? higher : lower
    if (2 * apart.length < sites) return []
    return { measure, of, ratio: size / Math.max(1e-30, median(apart)), isLeftOut: 2 * apart.length > sites }
  })
  return found.find(({ isLeftOut }) => isLeftOut) ?? found[0]
}

/** Whether `findDifference` could still leave this site out, once `unheard` more sites have made a step. */
export function mayBeLeftOut(
  own: Readings,
  others: readonly Readings[],
  { tolerance, unheard }: { tolerance: number; unheard: number },
): boolean {
  return compare(own, others, tolerance).some(
    ({ sites, lower, higher }) => 2 * Math.max(lower.length, higher.length) + unheard > sites,
  )
}

/**
 * Whether a difference is over: the latest step's reading that set this site apart is well within the tolerance of most
 * sites'.
 */
export function hasEnded(
  { measure, of }: Difference,
  latest: Readings,
  others: readonly Readings[],
  tolerance: number,
): boolean {
  // A learning rate changes its name (`of`) when a warm-up ends.
  const own = latest.find(reading => reading.measure === measure && (measure === 'rate' || reading.of === of))
  if (!own) return false
  const ratios = others.flatMap(site => find(site, measure, own.of) ?? []).map(other => sizeOf(own) / sizeOf(other))
  return 2 * ratios.filter(ratio => Math.max(ratio, 1 / ratio) ** 2 < tolerance).length > ratios.length
}

function compare(own: Readings, others: readonly Readings[], tolerance: number): Comparison[] {
  return MEASURES.flatMap(measure =>
    own
      .filter(reading => reading.measure === measure)
      .map(reading => {
        const { of } = reading
        const sizes = (sites: readonly Readings[]): number[] =>
          sites.flatMap(site => find(site, measure, of) ?? []).map(sizeOf)
        return {
          measure,
          of,
          size: sizeOf(reading),
          sites: 1 + sizes(others).length,
          lower: sizes(others.filter(other => exceeds(own, other, reading, tolerance))),
          higher: sizes(others.filter(other => exceeds(other, own, reading, tolerance))),
        }
      }),
  )
}

/** Whether a reading of site `a` is more than `tolerance` times the most that site `b`'s setup could have shown. */
function exceeds(a: Readings, b: Readings, { measure, of }: Reading, tolerance: number): boolean {
  const ratio = (...key: [Reading['measure'], string?]): number =>
    (find(a, ...key)?.value ?? 0) / (find(b, ...key)?.ceiling ?? Infinity)
  const isGradient = measure === 'gradient' || (measure === 'update' && ratio('gradient') > tolerance / CLASSES)
  return ratio(measure, of) > ROUNDING * tolerance * (isGradient && ratio('loss') < tolerance ? CLASSES : 1)
}

const find = (readings: Readings, measure: Reading['measure'], of = ''): Reading | undefined =>
  readings.find(reading => reading.measure === measure && reading.of === of)

const sizeOf = ({ value, ceiling }: Reading): number => value || ceiling

const WORDS: Record<Difference['measure'], { what(of: string): string; check: string }> = {
  rate: { what: of => `learning rate${of && ` (${of})`}`, check: 'the learning rates' },
  statistic: {
    what: of => `${of.endsWith('_mean') ? 'squared mean' : 'variance'} in ${of}`,
    check: 'how the inputs are scaled, or keep such statistics at each site with local=',
  },
  gradient: {
    what: () => 'gradient',
    check: 'how inputs and targets are scaled, and whether the loss is a sum or a mean',
  },
  update: { what: () => 'update per step', check: 'the optimizers and the learning rates of all parameter groups' },
}

/** Describes a site's difference and what to check, in the same words at every site. */
export function differenceText(name: string, { measure, of, ratio, isLeftOut }: Difference): string {
  const { what, check } = WORDS[measure]
  const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en')
  const factor = ratio >= 1 ? `${rounded(ratio)} times` : `1/${rounded(1 / ratio)} of`
  const fact = `At ${name}, the ${what(of)} is ${factor} that of ${isLeftOut ? 'most sites' : 'another site'}`
  return isLeftOut
    ? `${fact}, so its training is left out of the model. Compare ${check}; it counts again once they agree. If the difference is intended, raise sites.tolerance`
    : `${fact}. Both still count, which may ruin the model. Compare ${check}`
}
