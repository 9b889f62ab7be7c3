import { mean } from 'd3-array'
import {
  type CellRecord,
  type CellSample,
  type Currency,
  ownSamples,
  type Sampled,
  type SiteScore,
} from './cell-record.ts'

/**
 * What models are judged by: the loss or a named metric. It is the averaged model's, unless its name ends as in
 * "accuracy of the worst site".
 */
export interface Score {
  readonly name: string
  readonly better: 'higher' | 'lower'
  /** Whether it is shown as a percentage. */
  readonly isShare?: boolean
}

export const LOSS: Score = { name: 'loss', better: 'lower' }

export const TRAINING_LOSS: Score = { name: 'training loss', better: 'lower' }

/** How the scores of the sites' own models become one. */
export type OfSites = 'mean' | 'worst'

const OF_SITES = / of the (mean|worst) site$/

export const sitesOf = ({ name }: Pick<Score, 'name'>): OfSites | undefined =>
  OF_SITES.exec(name)?.[1] as OfSites | undefined

/** Returns what is measured of each model, whichever models a score is about. */
export const plainScore = <T extends Pick<Score, 'name'>>(score: T): T => ({
  ...score,
  name: score.name.replace(OF_SITES, ''),
})

export const ofSites = (score: Score, sites: OfSites): Score => ({
  ...score,
  name: `${plainScore(score).name} of the ${sites} site`,
})

/** The keys of an experiment that say what it compares. */
export interface Measured {
  readonly measure?: string | undefined
  readonly better?: Score['better'] | undefined
  /** Whether the target is a loss although `measure` names a metric. */
  readonly isTargetLoss?: boolean | undefined
  /** Whether every recorded accuracy is from 0 to 1. A script may report percentages instead. */
  readonly hasShares?: boolean | undefined
}

/** The measures that are not scores. */
export const OTHER_MEASURES = [
  'time to target',
  'bytes to target',
  'rounds to target',
  'consensus distance',
  'rounds to consensus',
]

const ERRORS =
  /loss|error|perplexity|entropy|(?<![a-z])(err|r?mse|mae|mape|nll|ppl|bp[bc]|[wc]er|ece|fid|brier)(?![a-z])/i

const usualScore = (name: string, hasShares = false): Score => ({
  name,
  better: ERRORS.test(name) ? 'lower' : 'higher',
  ...(hasShares && plainScore({ name }).name === 'accuracy' && { isShare: true }),
})

/** Reads a measure such as "accuracy at equal time" or "time to target accuracy". One that names no score gives the loss at equal tokens. */
export function measuredScore({ measure = 'loss', better, hasShares }: Measured): Score & { currency: Currency } {
  if (OTHER_MEASURES.includes(measure)) return { ...LOSS, currency: 'tokens' }
  const [, written = measure.replace(/^(time|bytes|rounds) to target /, ''), currency = 'tokens'] =
    /^(.+) at equal (tokens|time|bytes)$/.exec(measure) ?? []
  const name = written.replace(/^exact_match(?= of the |$)/, 'exactMatch') // as the Python client renames it
  return { ...usualScore(name, hasShares), ...(better && { better }), currency: currency as Currency }
}

/** The cost that a measure such as "bytes to target accuracy" compares; undefined for other measures. */
export const costToTarget = (measure: string): string | undefined =>
  /^(time|bytes|rounds) to target\b/.exec(measure)?.[1]

/** What a cell is to reach. */
export interface Target {
  target?: number | undefined
  /** The metric in which `target` is given. @default the loss */
  targetScore?: Score | undefined
}

/** Returns the score in which an experiment's target is given. */
export const targetScoreOf = (experiment: Measured): Score =>
  experiment.isTargetLoss ? LOSS : measuredScore(experiment)

export function targetOf(experiment: Measured & Pick<Target, 'target'>): Target {
  const { target } = experiment
  const { name, better } = targetScoreOf(experiment)
  return { target, ...(target !== undefined && name !== LOSS.name && { targetScore: { name, better } }) }
}

export const reaches = (value: number, target: number, { better }: Score): boolean =>
  better === 'lower' ? value <= target : value >= target

/** Returns all metrics that the records have. The measured score comes first, unless it is the averaged model's loss. */
export function metricsIn(records: readonly CellRecord[], experiment: Measured): Score[] {
  const names = new Set(records.flatMap(({ samples }) => samples.flatMap(({ metrics = {} }) => Object.keys(metrics))))
  const measured = measuredScore(experiment)
  names.delete(LOSS.name)
  const plain = plainScore(measured)
  const first = [
    ...(sitesOf(measured) || plain.name === TRAINING_LOSS.name ? [measured] : []),
    ...(names.delete(plain.name) ? [plain] : []),
  ]
  return [...first, ...[...names].sort().map(name => usualScore(name, experiment.hasShares))]
}

type Scores = Pick<CellSample, 'lossMean' | 'metrics' | 'trainingLoss' | 'sites'>

/** Returns a sample's score, or NaN if the sample lacks it. */
export function scoreIn(sample: Scores, score: Score): number {
  const { lossMean, metrics = {}, trainingLoss = Number.NaN, sites } = sample
  const { name } = plainScore(score)
  // Without scores of sites, as under FedAvg, every site has the one model.
  if (sites && sitesOf(score)) {
    const values = sites.map(site => siteScore(site, score)).filter(value => !Number.isNaN(value))
    if (sitesOf(score) === 'mean' || values.length === 0) return mean(values) ?? Number.NaN
    return score.better === 'lower' ? Math.max(...values) : Math.min(...values)
  }
  if (name === LOSS.name) return lossMean
  if (name === TRAINING_LOSS.name) return trainingLoss
  return Object.hasOwn(metrics, name) ? metrics[name]! : Number.NaN
}

export const siteScore = ({ loss, ...others }: SiteScore, score: Score): number =>
  scoreIn({ ...others, lossMean: loss }, score)

/** Returns the samples in which to read a score. The final mean would hide how the sites' own models differ. */
export const samplesFor = (cell: Sampled, score: Score): CellSample[] =>
  sitesOf(score) ? ownSamples(cell) : cell.samples

/** Returns a cell's last score, or NaN if the cell failed. */
export function finalScore(cell: CellRecord, score: Score): number {
  return cell.status === 'failed' ? Number.NaN : scoreIn(samplesFor(cell, score).at(-1)!, score)
}
