import { type ExchangeCounts, sumExchanges } from '../../core/events/exchange-counts.ts'
import {
  mergeStaleness,
  noStaleness,
  type StalenessCounts,
  type StalenessQuantiles,
  stalenessQuantiles,
} from '../../run/records/staleness-counts.ts'
import {
  type CellRecord,
  type CellSample,
  type CellSummary,
  type Currency,
  ownSamples,
  type Tuning,
} from '../cell-record.ts'
import { NOTHING } from '../figure/format.ts'
import { finalScore, LOSS, ofSites, plainScore, type Score, scoreIn } from '../score.ts'
import { type Estimate, estimate, median } from '../statistics/estimate.ts'
import type { Censored } from '../statistics/ratio.ts'

/** All cells of one arm under one set of conditions. */
export interface ArmResult {
  readonly name: string
  /** Position among the arms: selects colour, dash and marker. */
  readonly index: number
  readonly runs: Runs
  /** Cells that spent their whole budget, by seed. Final values and costs are means over these. */
  readonly complete: ReadonlyMap<number, CellRecord>
  /** The complete cells that ended with one common model. Only these are compared with other arms. */
  readonly comparable: ReadonlyMap<number, CellRecord>
  readonly failed: readonly CellRecord[]
  readonly tuning: Tuning | undefined
  /** The averaged model's final loss, in nats per token. */
  readonly loss: Estimate | undefined
  /** This and the next four describe the peers' own models, before any final mean. */
  readonly lossOfPeersMean: Estimate | undefined
  readonly lossOfWorstPeer: Estimate | undefined
  readonly relativeConsensusDistance: Estimate | undefined
  readonly largestPairDistance: Estimate | undefined
  readonly smallestPairCosine: Estimate | undefined
  readonly idleShare: Estimate | undefined
  readonly bytesPerPeerPerStep: Estimate | undefined
  readonly bytesPerToken: Estimate | undefined
  readonly staleness: StalenessCounts
  /** The quantiles of staleness. Undefined if nothing was counted. */
  readonly stalenessQuantiles: StalenessQuantiles | undefined
  readonly exchanges: ExchangeCounts
  /** The costs of reaching the target loss, by seed; censored at the end of runs that did not reach it. */
  readonly toTarget: Readonly<Record<Currency | 'rounds', ReadonlyMap<number, Censored>>>
}

interface Runs {
  readonly planned: number
  readonly finished: number
  readonly censored: number
  readonly failed: number
  /** How many cells have not run yet. */
  readonly missing: number
}

export interface ArmInit {
  name: string
  index: number
  seeds: readonly number[]
}

export function summarizeArm({ name, index, seeds }: ArmInit, records: readonly CellRecord[]): ArmResult {
  const own = records.filter(record => record.arm === name).toSorted((a, b) => a.seed - b.seed)
  const cells = own.filter(record => record.status !== 'failed')
  const final = (pick: (sample: CellSample) => number) =>
    finiteEstimate(cells.map(cell => pick(ownSamples(cell).at(-1)!)))
  const summary = (pick: (summary: CellSummary) => number) => finiteEstimate(cells.map(cell => pick(cell.summary)))
  const staleness = cells.length > 0 ? mergeStaleness(cells.map(cell => cell.summary.staleness)) : noStaleness
  return {
    name,
    index,
    runs: countRuns(own, seeds),
    complete: new Map(cells.map(cell => [cell.seed, cell])),
    comparable: new Map(cells.filter(cell => !cell.differentModels).map(cell => [cell.seed, cell])),
    failed: own.filter(record => record.status === 'failed'),
    tuning: own[0]?.tuning,
    loss: finiteEstimate(cells.map(cell => finalScore(cell, LOSS))),
    lossOfPeersMean: final(sample => sample.lossOfPeersMean),
    lossOfWorstPeer: final(sample => sample.lossOfWorstPeer),
    relativeConsensusDistance: final(sample => sample.relativeConsensusDistance),
    largestPairDistance: final(sample => sample.largestPairDistance ?? Number.NaN),
    smallestPairCosine: final(sample => sample.smallestPairCosine ?? Number.NaN),
    idleShare: summary(cell => cell.idleShare),
    bytesPerPeerPerStep: summary(cell => cell.bytesPerPeerPerStep),
    bytesPerToken: summary(cell => cell.bytesPerToken),
    staleness,
    stalenessQuantiles: staleness.total > 0 ? stalenessQuantiles(staleness) : undefined,
    exchanges: sumExchanges(cells.map(cell => cell.summary.exchanges)),
    toTarget: {
      tokens: toTarget(own, 'tokens'),
      time: toTarget(own, 'time'),
      bytes: toTarget(own, 'bytes'),
      rounds: toTarget(own.filter(countsRounds), 'rounds'),
    },
  }
}

export function finalEstimate({ complete }: ArmResult, score: Score): Estimate | undefined {
  return scoreEstimate(
    score,
    Array.from(complete.values(), cell => finalScore(cell, score)),
  )
}

/** The worst site's score with the model that the final mean gave it. */
export function worstAfterFinalMean({ complete }: ArmResult, score: Score): Estimate | undefined {
  return scoreEstimate(
    score,
    Array.from(complete.values(), cell => scoreIn(cell.samples.at(-1)!, ofSites(score, 'worst'))),
  )
}

/**
 * Estimates a score's mean. Student's interval ignores an accuracy's range, so it is cut to that. A script may report
 * percentages, which exceed 1.
 */
function scoreEstimate(score: Score, values: readonly number[]): Estimate | undefined {
  const { name } = plainScore(score)
  const found = finiteEstimate(values)
  if (!found?.interval || name !== 'accuracy' || values.some(value => value < 0)) return found
  const { low, high } = found.interval
  const most = values.some(value => value > 1) ? Infinity : 1
  return { ...found, interval: { low: Math.max(0, low), high: Math.min(most, high) } }
}

const countsRounds = ({ samples }: CellRecord): boolean => samples[0]?.rounds !== undefined

/** Whether an arm has averaging rounds, as synchronous algorithms do. */
export const hasRounds = ({ complete, failed }: ArmResult): boolean =>
  [...complete.values(), ...failed].some(countsRounds)

/** The number of cells whose sites ended with different models. */
export const countApart = ({ complete, comparable }: ArmResult): number => complete.size - comparable.size

function finiteEstimate(values: readonly number[]): Estimate | undefined {
  return estimate(values.filter(Number.isFinite))
}

function countRuns(own: readonly CellRecord[], seeds: readonly number[]): Runs {
  const of = (status: CellRecord['status']) => own.filter(record => record.status === status).length
  const present = new Set(own.map(record => record.seed))
  const missing = seeds.filter(seed => !present.has(seed)).length
  return {
    planned: own.length + missing,
    finished: of('finished'),
    censored: of('censored'),
    failed: of('failed'),
    missing,
  }
}

/**
 * Returns each seed's cost of reaching the target. Failed runs are censored too: they had not reached it when they
 * ended.
 */
function toTarget(own: readonly CellRecord[], currency: keyof ArmResult['toTarget']): Map<number, Censored> {
  const entries = own.flatMap(({ seed, samples, summary, differentModels }): [number, Censored][] => {
    if (!summary.target || differentModels) return []
    const reached = summary.target.reached?.[currency]
    return [[seed, { value: reached ?? samples.at(-1)?.[currency] ?? 0, censored: reached === undefined }]]
  })
  return new Map(entries)
}

/** The reason why an arm has no value. */
export function describeAbsence({ complete, failed }: ArmResult): string {
  if (complete.size > 0) return NOTHING
  return failed.length > 0 ? 'failed' : 'not run'
}

/**
 * The median over seeds. A censored run may have needed any larger amount. If that affects the median, the median is censored, at
 * its lower bound. Undefined without runs.
 */
export function censoredMedian(values: Iterable<Censored>): Censored | undefined {
  const all = [...values]
  const least = median(all.map(({ value }) => value))
  const most = median(all.map(({ value, censored }) => (censored ? Number.POSITIVE_INFINITY : value)))
  return least === undefined ? undefined : { value: least, censored: least !== most }
}
