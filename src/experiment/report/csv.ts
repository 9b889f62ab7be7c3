import { type CellRecord, type CellSample, ownSamples } from '../cell-record.ts'
import {
  LOSS,
  metricsIn,
  ofSites,
  plainScore,
  type Score,
  scoreIn,
  siteScore,
  sitesOf,
  TRAINING_LOSS,
} from '../score.ts'
import type { Estimate } from '../statistics/estimate.ts'
import { describeCandidate } from '../tuning.ts'
import type { Analysis, GroupResult, MetricResult } from './analysis.ts'
import { type ArmResult, censoredMedian, countApart, finalEstimate, summarizeArm } from './arm-result.ts'
import { currencies } from './comparison.ts'
import { consensusOf, meanRounds, mixesAlone } from './consensus.ts'
import { describeClasses } from './site-tables.ts'

type Value = string | number | undefined

const recordTitles = (conditions: readonly string[], metrics: readonly Score[]): string[] => [
  ...['experiment', 'arm', 'seed', ...conditions, 'status', 'reason', 'sample', ...sampleKeys],
  ...[...metrics.map(titleOf), 'rounds', ...siteScoresOf(metrics).map(titleOf), 'trainingLoss'],
]

const siteTitles = (conditions: readonly string[], metrics: readonly Score[]): string[] => [
  ...['arm', 'seed', ...conditions, 'site', 'partition', 'examples', 'classes', 'sample', ...currencies],
  ...['loss', ...metrics.map(titleOf), 'rounds', 'trainingLoss', 'phase'],
]

const siteScoresOf = (metrics: readonly Score[]): Score[] =>
  metrics.flatMap(metric => [ofSites(metric, 'mean'), ofSites(metric, 'worst')])

/** Whether some CSV file has a column of this name, which a condition therefore cannot take. */
export function isColumn(name: string): boolean {
  const summary = { ...summaryRow({ comparisons: [], metrics: [] }, noArm(), true), tuningChose: '' }
  const titles = [...recordTitles([], []), ...siteTitles([], []), ...Object.keys(summary)]
  return titles.includes(name) || /^(metrics|lossOf\w+|trainingLoss)\./.test(name)
}

/** Finds a metric whose column would mean something else too, as that of `errorCount` would beside `error`. */
export function clashingMetric(metrics: readonly Score[]): Score | undefined {
  const derived = metrics.flatMap(metric =>
    Object.keys(metricColumns(noArm(), { ...metric, comparisons: [] })).slice(1),
  )
  return metrics.find(
    metric => derived.includes(titleOf(metric)) || sitesOf(metric) || metric.name === TRAINING_LOSS.name,
  )
}

const noArm = (): ArmResult => summarizeArm({ name: '', index: 0, seeds: [] }, [])

/** One row for each sample of each cell. A cell without samples has a row with empty columns. */
export function recordsCsv({ records }: Analysis): string {
  const conditions = [...new Set(records.flatMap(record => Object.keys(record.conditions)))].sort()
  const metrics = metricsIn(records, {})
  const titles = recordTitles(conditions, metrics)
  const rows = records.flatMap(record => rowsOf(record, conditions, metrics))
  return csv([titles, ...rows.map(row => titles.map((_, column) => row[column]))])
}

/** One row for each evaluation of a site's own model, with what the site held. */
export function sitesCsv({ records, varying }: Analysis): string {
  const metrics = metricsIn(records, {})
  const rows = records.flatMap(record => {
    const { arm, seed, conditions, samples, beforeFinalMean, data } = record
    const holdings = new Map(data?.sites.map(held => [held.site, held]))
    const last = samples.length - 1
    const rowsAt = (sample: CellSample, index: number, phase: string): Value[][] =>
      (sample.sites ?? []).map(score => {
        const held = holdings.get(score.site)
        return [
          ...[arm, seed, ...varying.map(name => conditions[name])],
          ...[score.site, held?.partition, held?.examples, describeClasses(held), index],
          ...currencies.map(cost => sample[cost]),
          ...[score.loss, ...metrics.map(metric => siteScore(score, metric))],
          ...[sample.rounds, score.trainingLoss, phase],
        ]
      })
    const isEnd = (index: number): boolean => index === last && record.status !== 'failed'
    return [
      ...ownSamples(record).flatMap((sample, i) => rowsAt(sample, i, isEnd(i) ? 'before final mean' : 'training')),
      ...(beforeFinalMean ? rowsAt(samples[last]!, last, 'after final mean') : []),
    ]
  })
  return csv([siteTitles(varying, metrics), ...rows])
}

/** Returns a score's column title. A metric's has a prefix, because it may be named like another column. */
function titleOf(score: Score): string {
  const { name } = plainScore(score)
  const sites = sitesOf(score)
  if (sites && name === LOSS.name) return sites === 'mean' ? 'lossOfPeersMean' : 'lossOfWorstPeer'
  return `${name === TRAINING_LOSS.name ? 'trainingLoss' : `metrics.${name}`}${sites ? `.${sites}Peer` : ''}`
}

const sampleKeys = [
  'tokens',
  'time',
  'bytes',
  'lossMean',
  'lossOfPeersMean',
  'lossOfWorstPeer',
  'consensusDistance',
  'relativeConsensusDistance',
  'largestPairDistance',
  'smallestPairCosine',
] as const satisfies readonly (keyof CellRecord['samples'][number])[]

function rowsOf(record: CellRecord, conditions: readonly string[], metrics: readonly Score[]): Value[][] {
  const { experiment, arm, seed, status, reason, samples } = record
  const cell = [experiment, arm, seed, ...conditions.map(name => record.conditions[name]), status, reason]
  if (samples.length === 0) return [cell]
  // As in summary.csv, the final mean counts only for the averaged model.
  return ownSamples(record).map((own, i) => [
    ...cell,
    i,
    ...sampleKeys.map(key => (key === 'lossMean' ? samples[i]! : own)[key]),
    ...metrics.map(metric => scoreIn(samples[i]!, metric)),
    own.rounds,
    ...siteScoresOf(metrics).map(score => scoreIn(own, score)),
    own.trainingLoss,
  ])
}

/** Every arm under every set of conditions: means, intervals, comparisons. */
export function summaryCsv({ groups, varying }: Analysis): string {
  const rows = groups.flatMap(group =>
    group.arms.map(
      (arm): Record<string, Value> => ({
        ...Object.fromEntries(varying.map(name => [name, group.conditions[name]])),
        ...summaryRow(group, arm, mixesAlone(group)),
      }),
    ),
  )
  const titles = [...new Set(rows.flatMap(row => Object.keys(row)))]
  return csv([titles, ...rows.map(row => titles.map(title => row[title]))])
}

/** @param mixes whether the arm mixes vectors without training */
function summaryRow(
  { comparisons, metrics }: Pick<GroupResult, 'comparisons' | 'metrics'>,
  arm: ArmResult,
  mixes: boolean,
): Record<string, Value> {
  const comparison = comparisons.find(other => other.arm === arm)
  const scored = arm.complete.values().next().value?.scored
  return {
    arm: arm.name,
    planned: arm.runs.planned,
    finished: arm.runs.finished,
    censored: arm.runs.censored,
    failed: arm.runs.failed,
    ...estimated('loss', arm.loss),
    ...estimated('lossOfPeersMean', arm.lossOfPeersMean),
    ...estimated('lossOfWorstPeer', arm.lossOfWorstPeer),
    ...estimated('relativeConsensusDistance', arm.relativeConsensusDistance),
    ...estimated('largestPairDistance', arm.largestPairDistance),
    ...estimated('smallestPairCosine', arm.smallestPairCosine),
    ...(mixes && consensusColumns(arm)),
    ...estimated('idleShare', arm.idleShare),
    ...estimated('bytesPerPeerPerStep', arm.bytesPerPeerPerStep),
    ...estimated('bytesPerToken', arm.bytesPerToken),
    exchangesTried: arm.exchanges.tried,
    exchangesOk: arm.exchanges.ok,
    stalenessMedian: arm.stalenessQuantiles?.p50,
    staleness95: arm.stalenessQuantiles?.p95,
    stalenessMax: arm.stalenessQuantiles?.max,
    ...merged(currencies.map(currency => toTargetColumns(arm, currency))),
    ...merged(
      currencies.map(currency => {
        const difference = comparison?.differences[currency]
        return {
          [`equal_${currency}`]: difference?.level,
          ...estimated(`difference_${currency}`, difference?.estimate),
          [`verdict_${currency}`]: difference?.verdict,
        }
      }),
    ),
    ...merged(
      ratioNames.map(name => {
        const ratio = comparison?.ratios[name]
        const { [name]: _, ...interval } = estimated(name, ratio?.kind === 'exact' ? ratio : undefined)
        return {
          // The plain name of a cost to the target is taken by that cost itself.
          [name.endsWith('ToTarget') ? `${name}Ratio` : name]: ratio?.kind === 'unknown' ? undefined : ratio?.mean,
          ...interval,
          [`${name}Kind`]: ratio?.kind,
        }
      }),
    ),
    ...merged(metrics.map(metric => metricColumns(arm, metric))),
    differentModels: countApart(arm),
    spectralGap: arm.complete.values().next().value?.graph?.spectralGap,
    ...toTargetColumns(arm, 'rounds'),
    scoredSet: scored?.set,
    scoredExamples: scored?.examples,
    ...estimated('trainingLoss', finalEstimate(arm, TRAINING_LOSS)),
    ...(arm.tuning && { tuningChose: describeCandidate(arm.tuning) }),
  }
}

function toTargetColumns(arm: ArmResult, cost: keyof ArmResult['toTarget']): Record<string, Value> {
  const found = censoredMedian(arm.toTarget[cost].values())
  return { [`${cost}ToTarget`]: found?.value, [`${cost}ToTargetCensored`]: found && String(found.censored) }
}

function metricColumns(arm: ArmResult, metric: MetricResult): Record<string, Value> {
  const differences = metric.comparisons.find(other => other.arm === arm)?.differences
  return merged([
    estimated(titleOf(metric), finalEstimate(arm, metric)),
    ...currencies.map(cost => estimated(`${titleOf(metric)}.difference_${cost}`, differences?.[cost].estimate)),
    ...(sitesOf(metric) ? [] : siteScoresOf([metric])).map(score =>
      estimated(titleOf(score), finalEstimate(arm, score)),
    ),
  ])
}

function consensusColumns(arm: ArmResult): Record<string, Value> {
  const found = consensusOf(arm)
  const rounds = meanRounds(found)
  return {
    roundsToConsensus: rounds?.value,
    roundsToConsensusCensored: rounds && String(rounds.censored),
    ...estimated('contraction', found.contraction),
  }
}

const ratioNames = [
  'timeToTarget',
  'tokensToTarget',
  'bytesToTarget',
  'timeAtEqualTokens',
  'bytesAtEqualTokens',
] as const

function merged(parts: readonly Record<string, Value>[]): Record<string, Value> {
  return Object.assign({}, ...parts)
}

function estimated(name: string, estimate: Estimate | undefined): Record<string, Value> {
  return {
    [name]: estimate?.mean,
    [`${name}Low`]: estimate?.interval?.low,
    [`${name}High`]: estimate?.interval?.high,
    [`${name}Count`]: estimate?.count,
  }
}

/** Writes CSV by RFC 4180, but with `\n` alone. Numbers that are not finite are empty. */
function csv(rows: readonly (readonly Value[])[]): string {
  return rows.map(row => `${row.map(field).join(',')}\n`).join('')
}

function field(value: Value): string {
  if (value === undefined || (typeof value === 'number' && !Number.isFinite(value))) return ''
  // A spreadsheet computes a cell that begins with one of these signs, also in quotes. An apostrophe keeps it text.
  const written = typeof value === 'string' && /^\s*[=+\-@]|^[\t\r]/.test(value) ? `'${value}` : String(value)
  // Where semicolons or tabs divide cells, the text behind an unquoted one would begin a cell.
  return /[",;\t\n\r]/.test(written) ? `"${written.replaceAll('"', '""')}"` : written
}
