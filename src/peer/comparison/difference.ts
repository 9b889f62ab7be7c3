import { median } from '../../core/median.ts'
import { type Difference, MEASURES, type Reading } from './vitals.ts'

/** 0.03 / 0.003 is just below 10. */
const ROUNDING = 1 - 1e-6

/**
 * The one rule: a site is left out if one of its readings is `tolerance` times above, or below, those of more than half of all sites.
 * Against exactly half nobody can tell who is right, and the higher side only says so.
 */
export function findDifference(
  own: readonly Reading[],
  others: readonly (readonly Reading[])[],
  tolerance: number,
): Difference | undefined {
  const found = own
    .toSorted((a, b) => MEASURES.indexOf(a.measure) - MEASURES.indexOf(b.measure))
    .flatMap(reading => {
      const { sites, lower, higher } = compare(reading, others, tolerance)
      const apart = 2 * higher.length > sites ? higher : lower
      if (2 * apart.length < sites) return []
      const ratio = sizeOf(reading) / Math.max(1e-30, median(apart.map(sizeOf)))
      return { measure: reading.measure, of: reading.of, ratio, isLeftOut: 2 * apart.length > sites }
    })
  return found.find(({ isLeftOut }) => isLeftOut) ?? found[0]
}

/** Whether the rule could still leave this site out, once `unheard` more sites have made a step. */
export function mayBeLeftOut(
  own: readonly Reading[],
  others: readonly (readonly Reading[])[],
  { tolerance, unheard }: { tolerance: number; unheard: number },
): boolean {
  return own.some(reading => {
    const { sites, lower, higher } = compare(reading, others, tolerance)
    return 2 * Math.max(lower.length, higher.length) + unheard > sites
  })
}

function compare(
  own: Reading,
  others: readonly (readonly Reading[])[],
  tolerance: number,
): { sites: number; lower: Reading[]; higher: Reading[] } {
  const same = others.flatMap(site => site.find(({ measure, of }) => measure === own.measure && of === own.of) ?? [])
  const exceeds = (a: Reading, b: Reading): boolean => a.value > ROUNDING * tolerance * b.ceiling
  return {
    sites: 1 + same.length,
    lower: same.filter(other => exceeds(own, other)),
    higher: same.filter(other => exceeds(other, own)),
  }
}

const sizeOf = ({ value, ceiling }: Reading): number => value || ceiling

const WORDS: Record<Difference['measure'], { what(of: string): string; check: string }> = {
  rate: { what: of => `learning rate${of && ` (${of})`}`, check: 'the learning rates' },
  statistic: {
    what: of => `variance in ${of}`,
    check: 'how the inputs are scaled, or keep such statistics at each site with local=',
  },
  gradient: {
    what: () => 'gradient',
    check: 'how inputs and targets are scaled, and whether the loss is a sum or a mean',
  },
  update: { what: () => 'update per step', check: 'the optimizers and the learning rates of all parameter groups' },
}

/** The same words at every site. */
export function differenceText(name: string, { measure, of, ratio, isLeftOut }: Difference): string {
  const { what, check } = WORDS[measure]
  const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en')
  const factor = ratio >= 1 ? `${rounded(ratio)} times` : `1/${rounded(1 / ratio)} of`
  const fact = `At ${name}, the ${what(of)} is ${factor} that of ${isLeftOut ? 'most sites' : 'another site'}`
  return isLeftOut
    ? `${fact}, so its training is left out of the model. Compare ${check}; then start ${name} again. If the difference is intended, raise sites.tolerance`
    : `${fact}. Both still count, which may ruin the model. Compare ${check}`
}
