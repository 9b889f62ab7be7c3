import type { GeneratedAnswer } from '../../compute/generate/generated-answers.ts'
import { isExactMatchTelling } from '../../core/events/run-report.ts'
import { type Estimate, estimate } from '../../experiment/statistics/estimate.ts'
import { pairedShares } from '../../experiment/statistics/paired-shares.ts'
import type { ReportTable } from '../../run/records/report-table.ts'
import type { MeasuredExamples } from '../evaluate/evaluate-examples.ts'

export type Metric = 'validationLoss' | 'exactMatch' | 'chrF' | 'ended'

/** The first model's score minus another's, with a paired 95% interval; null for one example. */
export interface Difference {
  model: string
  metric: Metric
  mean: number
  low: number | null
  high: number | null
}

/** The `--json` object of `murmur evaluate` with several models, or with answers to show. */
export interface Comparison {
  examples: number
  skipped: number
  generated?: number | undefined
  models: ({ model: string; validationLoss: number } & Pick<MeasuredExamples, 'metrics' | 'weights'>)[]
  differences: Difference[]
  /** The examples to show. Their `answers` are in the order of `models`. */
  samples: { prompt: string; reference: string; answers: GeneratedAnswer[] }[]
}

/** The numbers of a measurement, without the text of its answers. */
export type Scores = Omit<MeasuredExamples, 'answers' | 'generated'> & {
  generated?: number | undefined
  answers: Omit<GeneratedAnswer, 'text'>[]
}

/** Returns each metric's values, one for each example, whose mean is the score. */
function valuesOf({ each, answers, generated = 0, tokens, examples }: Scores): Record<Metric, number[]> {
  const scored = answers.slice(0, generated)
  return {
    validationLoss: each.map(({ loss }) => (loss * examples) / tokens),
    exactMatch: each.map(({ isExact }) => Number(isExact)),
    chrF: scored.map(({ chrF }) => chrF),
    ended: scored.map(({ ended }) => Number(ended)),
  }
}

/** Student's interval knows nothing of the range of chrF, which is from 0 to 100. */
function estimateChrF(differences: readonly number[]): Estimate | undefined {
  const found = estimate(differences)
  if (!found?.interval) return found
  return { ...found, interval: { low: Math.max(-100, found.interval.low), high: Math.min(100, found.interval.high) } }
}

const ESTIMATES = { validationLoss: estimate, exactMatch: pairedShares, chrF: estimateChrF, ended: pairedShares }

/**
 * Compares two models example by example, so that the examples' difficulty cancels out. The loss is left out if the
 * models count different numbers of tokens, because it cannot be compared then.
 */
export function differencesOf(first: Scores, other: Scores, model: string): Difference[] {
  const ours = valuesOf(first)
  const theirs = valuesOf(other)
  return (Object.keys(ours) as Metric[]).flatMap(metric => {
    const found = ESTIMATES[metric](ours[metric].map((value, i) => value - theirs[metric][i]!))
    if (!found || (metric === 'validationLoss' && first.tokens !== other.tokens)) return []
    return { model, metric, mean: found.mean, low: null, high: null, ...found.interval }
  })
}

const percent = (share: number): string => `${(100 * share).toFixed(1)}%`

export const COLUMNS: Readonly<Record<Metric, { title: string; format(value: number): string }>> = {
  validationLoss: { title: 'loss', format: value => value.toFixed(3) },
  exactMatch: { title: 'exact match', format: percent },
  chrF: { title: 'chrF', format: value => value.toFixed(1) },
  ended: { title: 'answers that end', format: percent },
}

/**
 * The fewest examples for a verdict. With fewer pairs, the intervals are too rough to decide.
 */
export const LEAST_PAIRS = 10

/** Returns the tables of scores and differences, which the terminal and the page share. */
export function comparisonTables(
  { examples, skipped, generated, models, differences }: Omit<Comparison, 'samples'>,
  hasAnswers = true,
): (Omit<ReportTable, 'notes'> & { heading: string })[] {
  const shown: Metric[] = ['validationLoss']
  if (hasAnswers && models.some(({ metrics }) => isExactMatchTelling({ ...metrics, generated })))
    shown.push('exactMatch')
  if (generated) shown.push('chrF', 'ended')
  const scores = {
    heading: `Measured on ${examples} examples${generated ? `, with ${generated} generated answers` : ''}${skipped ? `; ${skipped} skipped` : ''}:`,
    titles: ['model', ...shown.map(metric => COLUMNS[metric].title), 'weights'],
    rows: models.map(({ model, validationLoss, metrics, weights }) => [
      model,
      ...shown.map(metric => COLUMNS[metric].format({ ...metrics, validationLoss }[metric]!)),
      weights,
    ]),
  }
  const paired = {
    heading: `${models[0]!.model} against the others, example by example:`,
    titles: ['against', 'score', 'difference', '95% interval', 'result'],
    rows: differences
      .filter(({ metric }) => shown.includes(metric))
      .map(each => differenceRow(each, ['chrF', 'ended'].includes(each.metric) ? generated! : examples)),
  }
  return paired.rows.length > 0 ? [scores, paired] : [scores]
}

function differenceRow({ model, metric, mean, low, high }: Difference, pairs: number): string[] {
  const { title, format } = COLUMNS[metric]
  const signed = (value: number): string => (value > 0 ? '+' : '') + format(value)
  const row = [model, title, signed(mean)]
  if (low === null || high === null || pairs < LEAST_PAIRS) return [...row, '-', 'too few examples']
  const isBetter = metric === 'validationLoss' ? mean < 0 : mean > 0
  const isClear = (low > 0 || high < 0) && format(Math.abs(mean)) !== format(0)
  const verdict = isBetter ? 'better' : 'worse'
  return [...row, `${signed(low)} to ${signed(high)}`, isClear ? verdict : 'no clear difference']
}
