import type { BestScore, Criterion, ReportedSite } from '../../core/events/run-report.ts'
import { betterText, isLoss, isSameCriterion, signOf, valueIn } from './criterion.ts'

/** What the choice of the best model needs of a site's row. */
type Row = Pick<ReportedSite, 'best' | 'before' | 'after' | 'criterion'> & { otherModel?: boolean }

/** A loss is clearly higher than the lowest if it exceeds that by both shares: of the lowest loss, and of the fall to it. */
const CLEARLY = { ofLoss: 0.1, ofFall: 0.05 }

/**
 * Whether a loss is clearly above the lowest one. Near zero a loss can double while the model stays as good, so the
 * fall from the starting loss counts too.
 */
export function isClearlyHigher(loss: number, lowest: number, start: number = lowest): boolean {
  return loss - lowest > Math.max(CLEARLY.ofLoss * Math.abs(lowest), CLEARLY.ofFall * (start - lowest))
}

/**
 * The same for a criterion's value and the best one. A tenth of a score such as 89% is far more than chance, so where
 * more is better, the `noise` takes the place of that share.
 */
export function isClearlyWorse(
  value: number,
  best: number,
  { start = best, criterion, noise }: { start?: number; criterion?: Criterion | null | undefined; noise?: number },
): boolean {
  if (!criterion?.isHigherBetter) return isClearlyHigher(value, best, start)
  return best - value > Math.max(noise || CLEARLY.ofLoss * Math.abs(best), CLEARLY.ofFall * (best - start))
}

/** A difference of so many standard errors is no chance. Without a count, a measurement has `predictions` of them. */
const CHANCE = { errors: 2, predictions: 100 }

interface Measured {
  loss: number
  tokens: number
  count?: number | undefined
  metrics: Record<string, number>
}

/**
 * Returns by how much the validation losses of two equally good models may differ. A single prediction's loss differs by
 * about one nat. A loop that names no accuracy may have a loss of any unit, so there it is half the loss, as it
 * is half the value of a declared metric.
 */
export function lossNoise(measured: Measured, criterion?: Criterion | null): number {
  const { tokens, count, metrics } = measured
  const isInNats = isLoss(criterion) && (tokens > 0 || metrics.accuracy !== undefined)
  const deviation = isInNats ? 1 : Math.abs(valueIn(measured, criterion)!) / 2
  return (CHANCE.errors * deviation) / Math.sqrt(tokens || count || CHANCE.predictions)
}

/** Says, without a full stop, what lies in the folder of the best model. */
export function bestModelText(
  { step, isStart }: Pick<BestScore, 'step' | 'isStart'>,
  folder: string,
  criterion?: Criterion | null,
): string {
  const model = isStart ? 'training gained nothing: the starting model' : `the model of step ${step}`
  return `${model}, in ${folder}, has a ${betterText(criterion)} than the final one`
}

/** The sites' mean values of their criterion. */
export interface BestLosses {
  loss: number
  finalLoss: number
}

/** Returns the criterion of the sites that name a best model. */
export const criterionOf = (sites: readonly Row[]): Criterion | undefined =>
  sites.find(({ best, criterion }) => best && criterion)?.criterion ?? undefined

/** Whether a site's trainer would have loaded its best model. That is never the starting one. */
const isStrict = (sites: readonly Row[]): boolean =>
  sites.some(({ best, criterion }) => best && !best.isStart && criterion?.isStrict)

/** Returns by how much the final model is worse than the best one. */
const leadOf = (sites: readonly Row[]): number =>
  signOf(criterionOf(sites)) * (meanOf(sites, best => best.finalLoss) - meanOf(sites, best => best.loss))

type Measure = (best: BestScore, site: Row) => number | null | undefined

/**
 * Averages a measure over the sites, by their weights in the choice of the best model.
 * @returns NaN if no site has this measure
 */
function meanOf(sites: readonly Row[], measure: Measure): number {
  let [sum, weights] = [0, 0]
  for (const site of sites) {
    const value = site.best && !site.otherModel ? measure(site.best, site) : undefined
    if (typeof value !== 'number') continue
    sum += site.best!.weight * value
    weights += site.best!.weight
  }
  return sum / weights
}

/**
 * Returns the sites' mean values with their best and their final model, if the best one is clearly better.
 */
export function clearlyLowerLoss(sites: readonly Row[]): BestLosses | undefined {
  const [loss, finalLoss] = [meanOf(sites, best => best.loss), meanOf(sites, best => best.finalLoss)]
  const criterion = criterionOf(sites)
  const start = meanOf(sites, (best, { before }) =>
    best.loss === null ? null : (valueIn(before, criterion) ?? best.loss),
  )
  const noise = meanOf(sites, best => best.noise)
  const isBetter = isStrict(sites) ? leadOf(sites) > 0 : isClearlyWorse(finalLoss, loss, { start, criterion, noise })
  return isBetter ? { loss, finalLoss } : undefined
}

/**
 * Whether the final model is more accurate than the best one. A classifier's loss also rises when it only grows surer
 * of its few mistakes.
 */
export const isFinalMoreAccurate = (sites: readonly Row[]): boolean =>
  meanOf(sites, best => best.finalAccuracy) > meanOf(sites, best => best.accuracy)

/**
 * Whether chance may explain the best model's lead, while that model has gained nothing since the start. Delivering it
 * would then give up all training for the sake of a few validation examples.
 */
export function isLuckyStart(sites: readonly Row[], { loss, finalLoss }: BestLosses): boolean {
  const noise = meanOf(sites, best => best.noise)
  const criterion = criterionOf(sites)
  const sign = signOf(criterion)
  const gain = sign * (meanOf(sites, (best, { before }) => (best.isStart ? loss : valueIn(before, criterion))) - loss)
  // A few decisive tokens hardly move the loss of long answers, but they decide whether those match.
  return sign * (finalLoss - loss) <= noise && !(gain > noise) && !(meanOf(sites, lostMatches) > CHANCE.errors)
}

/** Returns by how many standard errors, at the least, the final model matches fewer answers than a best starting one. */
function lostMatches({ isStart }: BestScore, { before, after }: Row): number | undefined {
  if (!isStart || typeof before?.exactMatch !== 'number' || typeof after?.exactMatch !== 'number') return undefined
  return (before.exactMatch - after.exactMatch) * Math.sqrt(2 * (after.count ?? 0))
}

/**
 * Decides whether the run delivers the model of the lowest validation loss instead of the final one. Every site decides
 * this from the same rows of the report, so all deliver the same model.
 * @returns the hash of the best model, if all these sites offer it and it is clearly better than the final one
 */
export function agreedBest(all: readonly ReportedSite[]): string | undefined {
  // Training that ruins the model often drives the sites apart. Each group then goes back to the start for itself.
  const group = all.filter(({ otherModel }) => !otherModel)
  const sites = group.every(({ best }) => best?.isStart) ? group : all
  const model = sites[0]?.best?.model
  const isAgreed = sites.every(({ best, otherModel }) => best?.isOffered && best.model === model && !otherModel)
  const isOneCriterion = sites.every(({ after, criterion }) => !after || isSameCriterion(criterion, criterionOf(sites)))
  return isAgreed && isOneCriterion && isWorthDelivering(sites) ? model : undefined
}

/** Whether the sites' best model is clearly better than their final one. */
export function isWorthDelivering(sites: readonly Row[]): boolean {
  // Of two equally good models, such a trainer takes the earlier.
  if (isStrict(sites)) return leadOf(sites) >= 0
  const losses = clearlyLowerLoss(sites)
  return losses !== undefined && !isFinalMoreAccurate(sites) && !isLuckyStart(sites, losses)
}
