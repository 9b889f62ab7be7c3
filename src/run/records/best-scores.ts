import type { BestScore, ReportedSite } from '../../core/events/run-report.ts'

/** A loss is clearly higher than the lowest if it exceeds that by both shares: of the lowest loss, and of the fall to it. */
const CLEARLY = { ofLoss: 0.1, ofFall: 0.05 }

/**
 * Whether a loss is clearly above the lowest one. Near zero a loss can double while the model stays as good, so the
 * fall from the starting loss counts too.
 */
export function isClearlyHigher(loss: number, lowest: number, start: number = lowest): boolean {
  return loss - lowest > Math.max(CLEARLY.ofLoss * Math.abs(lowest), CLEARLY.ofFall * (start - lowest))
}

/** A difference of so many standard errors is no chance. Without a count, a measurement has `predictions` of them. */
const CHANCE = { errors: 2, predictions: 100 }

interface Measured {
  loss: number
  tokens: number
  count?: number | undefined
  metrics: Record<string, number | undefined>
}

/**
 * Returns by how much the validation losses of two equally good models may differ. A single prediction's loss differs by
 * about one nat. A loop that names no accuracy may have a loss of any unit, so there it is half the loss.
 */
export function lossNoise({ loss, tokens, count, metrics }: Measured): number {
  const deviation = tokens > 0 || metrics.accuracy !== undefined ? 1 : Math.abs(loss) / 2
  return (CHANCE.errors * deviation) / Math.sqrt(tokens || count || CHANCE.predictions)
}

/** Says, without a full stop, what lies in the folder of the best model. */
export function bestModelText({ step, isStart }: Pick<BestScore, 'step' | 'isStart'>, folder: string): string {
  const model = isStart ? 'training gained nothing: the starting model' : `the model of step ${step}`
  return `${model}, in ${folder}, has a lower validation loss than the final one`
}

export interface BestLosses {
  loss: number
  finalLoss: number
}

type Measure = (best: BestScore, site: ReportedSite) => number | null | undefined

/**
 * Averages a measure over the sites, by their weights in the choice of the best model.
 * @returns NaN if no site has this measure
 */
function meanOf(sites: readonly ReportedSite[], measure: Measure): number {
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
 * Returns the sites' mean validation losses with their best and their final model, if the best one's is clearly lower.
 */
export function clearlyLowerLoss(sites: readonly ReportedSite[]): BestLosses | undefined {
  const [loss, finalLoss] = [meanOf(sites, best => best.loss), meanOf(sites, best => best.finalLoss)]
  const start = meanOf(sites, (best, { before }) => (best.loss === null ? null : (before?.loss ?? best.loss)))
  return isClearlyHigher(finalLoss, loss, start) ? { loss, finalLoss } : undefined
}

/**
 * Whether the final model is more accurate than the best one. A classifier's loss also rises when it only grows surer
 * of its few mistakes.
 */
export const isFinalMoreAccurate = (sites: readonly ReportedSite[]): boolean =>
  meanOf(sites, best => best.finalAccuracy) > meanOf(sites, best => best.accuracy)

/**
 * Whether chance may explain the best model's lead, while that model has gained nothing since the start. Delivering it
 * would then give up all training for the sake of a few validation examples.
 */
export function isLuckyStart(sites: readonly ReportedSite[], { loss, finalLoss }: BestLosses): boolean {
  const noise = meanOf(sites, best => best.noise)
  const gain = meanOf(sites, (best, { before }) => (best.isStart ? 0 : before && before.loss - loss))
  // A few decisive tokens hardly move the loss of long answers, but they decide whether those match.
  return finalLoss - loss <= noise && !(gain > noise) && !(meanOf(sites, lostMatches) > CHANCE.errors)
}

/** Returns by how many standard errors, at the least, the final model matches fewer answers than a best starting one. */
function lostMatches({ isStart }: BestScore, { before, after }: ReportedSite): number | undefined {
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
  return isAgreed && isWorthDelivering(sites) ? model : undefined
}

/** Whether the sites' best model is clearly better than their final one. */
export function isWorthDelivering(sites: readonly ReportedSite[]): boolean {
  const losses = clearlyLowerLoss(sites)
  return losses !== undefined && !isFinalMoreAccurate(sites) && !isLuckyStart(sites, losses)
}
