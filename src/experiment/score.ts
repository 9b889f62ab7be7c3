import type { CellRecord, CellSample, Currency } from './cell-record.ts'

/** What models are judged by: the loss or a named metric. */
export interface Score {
  readonly name: string
  readonly better: 'higher' | 'lower'
}

export const LOSS: Score = { name: 'loss', better: 'lower' }

/** The keys of an experiment that say what it compares. */
export interface Measured {
  readonly measure?: string | undefined
  readonly better?: Score['better'] | undefined
}

/** The measures that are not scores. */
export const OTHER_MEASURES = ['time to target', 'bytes to target', 'consensus distance', 'rounds to consensus']

const ERRORS =
  /loss|error|perplexity|entropy|(?<![a-z])(err|r?mse|mae|mape|nll|ppl|bp[bc]|[wc]er|ece|fid|brier)(?![a-z])/i

const usualScore = (name: string): Score => ({ name, better: ERRORS.test(name) ? 'lower' : 'higher' })

/** Reads a measure such as "accuracy at equal time". One that is no score gives the loss at equal tokens. */
export function measuredScore({ measure = 'loss', better }: Measured): Score & { currency: Currency } {
  if (OTHER_MEASURES.includes(measure)) return { ...LOSS, currency: 'tokens' }
  const [, written = measure, currency = 'tokens'] = /^(.+) at equal (tokens|time|bytes)$/.exec(measure) ?? []
  const name = written === 'exact_match' ? 'exactMatch' : written // as the Python client renames it
  return { ...usualScore(name), ...(better && { better }), currency: currency as Currency }
}

/** All that the records have, the measured one first. */
export function metricsIn(records: readonly CellRecord[], experiment: Measured): Score[] {
  const names = new Set(records.flatMap(({ samples }) => samples.flatMap(({ metrics = {} }) => Object.keys(metrics))))
  const measured = measuredScore(experiment)
  names.delete(LOSS.name)
  const first = names.delete(measured.name) ? [measured] : []
  return [...first, ...[...names].sort().map(usualScore)]
}

/** NaN if the sample lacks it. */
export function scoreIn({ lossMean, metrics = {} }: CellSample, { name }: Score): number {
  if (name === LOSS.name) return lossMean
  return Object.hasOwn(metrics, name) ? metrics[name]! : Number.NaN
}

/** NaN if the cell failed. */
export function finalScore({ status, samples }: CellRecord, score: Score): number {
  return status === 'failed' ? Number.NaN : scoreIn(samples.at(-1)!, score)
}
