import type { Currency } from '../cell-record.ts'
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatInterval,
  formatLoss,
  formatPercent,
  formatScientific,
  NOTHING,
} from '../figure/format.ts'
import {
  costToTarget,
  LOSS,
  measuredScore,
  ofSites,
  plainScore,
  type Score,
  sitesOf,
  TRAINING_LOSS,
  targetScoreOf,
} from '../score.ts'
import type { Estimate } from '../statistics/estimate.ts'
import type { Censored } from '../statistics/ratio.ts'
import type { Analysis, GroupResult } from './analysis.ts'
import {
  type ArmResult,
  censoredMedian,
  countApart,
  finalEstimate,
  hasRounds,
  worstAfterFinalMean,
} from './arm-result.ts'
import { currencies } from './comparison.ts'
import { describeDifference, describeRatio, describeVerdict } from './comparison-figures.ts'
import { mixesAlone } from './consensus.ts'
import { consensusColumns } from './consensus-tables.ts'
import { inUnit, lossUnit, type ReportSpecification, VIRTUAL } from './report-specification.ts'
import { type Column, formatOf, type Table } from './table.ts'
import { idleParts } from './wait-notes.ts'

const lossCaption = (specification: ReportSpecification): string =>
  `Final loss${lossUnit(specification, ' in *')}, and difference to the baseline at equal ${inUnit(specification, 'tokens')}`
const OF_SITES = ['mean', 'worst'] as const
const ROUNDS_CAPTION = 'Rounds to consensus: means over seeds'

/** Tables of losses, costs and exchanges; for a group without training, one table of rounds. */
export function groupTables(group: GroupResult): Table[] {
  const { specification } = group
  const { baseline, target, margin, timeLabel = VIRTUAL } = specification
  const table = (caption: string, columns: readonly Column[]): Table => ({
    caption,
    titles: ['arm', ...columns.map(column => column.title)],
    rows: group.arms.map(arm => {
      const comparison = group.comparisons.find(other => other.arm === arm)
      return { arm, cells: columns.map(column => column.cell(arm, comparison)) }
    }),
  })
  if (mixesAlone(group)) {
    return [
      table(ROUNDS_CAPTION, [{ title: 'runs', cell: describeRuns }, ...consensusColumns, ...graphColumns([group])]),
    ]
  }
  const tookMean = group.arms.some(({ complete }) => complete.values().some(cell => cell.beforeFinalMean))
  const own = (title: string): string => (tookMean ? `${title} before the final mean` : title)
  const sites = (score: Score): Column[] => [
    ...OF_SITES.map(which => ({
      title: own(`${which} site`),
      cell: (arm: ArmResult) => describeFinal(arm, ofSites(score, which)),
    })),
    // Only sites that run a user's own script (`command`) have validation data of their own, on which one model scores
    // differently.
    ...(tookMean && specification.command
      ? [
          {
            title: 'worst site after it',
            cell: (arm: ArmResult) => mean(worstAfterFinalMean(arm, score), formatOf(score).value),
          },
        ]
      : []),
  ]
  const { name: measured } = measuredScore(specification)
  const judged = margin === undefined ? [] : [verdictColumn(baseline)]
  return [
    table(lossCaption(specification), [
      { title: 'runs', cell: describeRuns },
      { title: 'averaged model', cell: arm => describeFinal(arm, LOSS) },
      ...sites(LOSS),
      { title: TRAINING_LOSS.name, cell: arm => mean(finalEstimate(arm, TRAINING_LOSS), formatLoss) },
      differenceColumn([group], baseline),
      ...judged,
      ...(measured === LOSS.name ? measureColumns([group], specification) : []),
    ]),
    ...group.metrics.map(metric =>
      table(`Final ${metric.name}, and difference to ${baseline}`, [
        { title: metric.name, cell: arm => describeFinal(arm, metric) },
        ...currencies.map(cost => ({
          title: `at equal ${inUnit(specification, cost)}`,
          cell: differenceCell([group], baseline, metric, cost),
        })),
        ...(sitesOf(metric) ? [] : sites(metric)),
      ]),
    ),
    ...(target === undefined
      ? []
      : [
          table(`Cost of reaching ${describeTarget(specification, target)}: medians over seeds`, [
            ...roundsColumns([group], 'averaging rounds'),
            { title: timeLabel, cell: arm => spent(arm, 'time', formatDuration) },
            {
              title: 'times faster',
              cell: (_, comparison) => (comparison ? describeRatio(comparison.ratios.timeToTarget) : NOTHING),
            },
            { title: inUnit(specification, 'tokens'), cell: arm => spent(arm, 'tokens', formatCount) },
            { title: 'bytes', cell: arm => spent(arm, 'bytes', formatBytes) },
            {
              title: 'times fewer bytes',
              cell: (_, comparison) => (comparison ? describeRatio(comparison.ratios.bytesToTarget) : NOTHING),
            },
          ]),
        ]),
    table('Traffic and consensus distance', [
      { title: 'bytes per peer and step', cell: arm => mean(arm.bytesPerPeerPerStep, formatBytes) },
      ...(specification.countsSteps
        ? []
        : [
            {
              title: inUnit(specification, 'bytes per token'),
              cell: (arm: ArmResult) => mean(arm.bytesPerToken, formatBytes),
            },
          ]),
      { title: 'exchanges', cell: describeExchanges },
      { title: 'staleness, median / 95% / max', cell: describeStaleness },
      {
        title: tookMean ? own('Ξ / ‖x̄‖²') : 'final Ξ / ‖x̄‖²',
        cell: arm => mean(arm.relativeConsensusDistance, formatScientific),
      },
      ...graphColumns([group]),
    ]),
    table('Idle time, as shares of the time that peers were up', [
      { title: 'idle', cell: arm => mean(arm.idleShare, formatPercent) },
      ...Object.entries(IDLE_TITLES).map(([part, title]) => ({
        title,
        cell: (arm: ArmResult) => formatPercent(idleParts(arm)[part as keyof typeof IDLE_TITLES]),
      })),
    ]),
  ]
}

const IDLE_TITLES = {
  network: 'waiting for exchanges',
  sites: 'waiting for other sites',
  outsideSteps: 'before the first step and after the last',
  rest: 'other pauses between steps',
}

function describeTarget(specification: ReportSpecification, target: number): string {
  const score = targetScoreOf(specification)
  return `${score.name === LOSS.name ? 'a loss of' : score.name} ${score.isShare ? formatOf(score).tick(target) : target}`
}

/** The averaging rounds to the target, if any arm has such rounds. */
function roundsColumns(groups: readonly GroupResult[], title: string): Column[] {
  return groups.some(({ arms }) => arms.some(hasRounds)) ? [{ title, cell: arm => spent(arm, 'rounds', String) }] : []
}

/** The arms in a few columns, as rows for a terminal. */
export function summaryRows({ groups, specification }: Analysis): {
  caption: string
  titles: string[]
  rows: string[][]
} {
  const { baseline, target, margin } = specification
  const metrics = (groups[0]?.metrics ?? []).map(
    (metric): Column => ({ title: metric.name, cell: arm => mean(finalEstimate(arm, metric), formatOf(metric).value) }),
  )
  const score = measuredScore(specification)
  const plain = plainScore(score)
  const measured = metrics.filter(({ title }) => title === score.name || title === plain.name)
  // Beside a verdict on the sites, the other ways to look at the same score show what it depends on.
  const compared: Column[] = sitesOf(score)
    ? [
        { title: score.name, cell: arm => describeFinal(arm, score) },
        ...OF_SITES.filter(which => which !== sitesOf(score)).map(which => ({
          title: `${which} site`,
          cell: (arm: ArmResult) => mean(finalEstimate(arm, ofSites(score, which)), formatOf(score).value),
        })),
        { title: 'averaged model', cell: arm => mean(finalEstimate(arm, plain), formatOf(score).value) },
      ]
    : measured
  // A narrow terminal drops the last columns, so those of the answer come first.
  const rounds = target === undefined ? [] : roundsColumns(groups, 'rounds to target')
  const isByRounds = costToTarget(specification.measure ?? '') === 'rounds'
  const leading = [...(isByRounds ? rounds : []), ...compared, ...measureColumns(groups, specification)]
  const trained: Column[] = [
    ...leading,
    { title: 'loss', cell: arm => mean(arm.loss, formatLoss) },
    differenceColumn(groups, baseline),
    ...(margin === undefined ? [] : [verdictColumn(baseline)]),
    ...(target === undefined
      ? []
      : [{ title: 'time to target', cell: (arm: ArmResult) => spent(arm, 'time', formatDuration) }]),
    ...(isByRounds ? [] : rounds),
    { title: inUnit(specification, 'bytes/token'), cell: arm => mean(arm.bytesPerToken, formatBytes) },
    { title: 'idle', cell: arm => mean(arm.idleShare, formatPercent) },
    ...metrics.filter(column => !measured.includes(column)),
  ]
  const caption =
    leading.length > 0
      ? `Final values, and differences to ${baseline} (of the loss at equal ${inUnit(specification, 'tokens')}, unless named)`
      : lossCaption(specification)
  const untrained = groups.length > 0 && groups.every(mixesAlone)
  const columns: Column[] = [
    { title: 'runs', cell: describeRuns },
    ...(untrained ? consensusColumns : trained),
    ...graphColumns(groups),
  ]
  const labelled = groups.length > 1
  return {
    caption: untrained ? ROUNDS_CAPTION : caption,
    titles: [...(labelled ? ['conditions'] : []), 'arm', ...columns.map(column => column.title)],
    rows: groups.flatMap(group =>
      group.arms.map(arm => {
        const comparison = group.comparisons.find(other => other.arm === arm)
        return [...(labelled ? [group.label] : []), arm.name, ...columns.map(column => column.cell(arm, comparison))]
      }),
    ),
  }
}

/** The spectral gap, if any arm has a fixed graph. */
function graphColumns(groups: readonly GroupResult[]): Column[] {
  const cell = ({ complete }: ArmResult): string => {
    const graph = complete.values().next().value?.graph
    return graph ? `${graph.spectralGap.toPrecision(3)} (${graph.kind})` : NOTHING
  }
  return groups.some(({ arms }) => arms.some(arm => cell(arm) !== NOTHING)) ? [{ title: 'spectral gap', cell }] : []
}

function differenceColumn(groups: readonly GroupResult[], baseline: string): Column {
  return { title: `minus ${baseline}`, cell: differenceCell(groups, baseline, LOSS, 'tokens') }
}

/** The differences on which the answer rests, unless `differenceColumn` has them. */
function measureColumns(groups: readonly GroupResult[], specification: ReportSpecification): Column[] {
  const { currency, ...score } = measuredScore(specification)
  if (score.name === LOSS.name && currency === 'tokens') return []
  return [
    {
      title: `Δ ${sitesOf(score) ? `${sitesOf(score)} site` : score.name} at equal ${inUnit(specification, currency)}`,
      cell: differenceCell(groups, specification.baseline, score, currency),
    },
  ]
}

function differenceCell(
  groups: readonly GroupResult[],
  baseline: string,
  score: Score,
  currency: Currency,
): Column['cell'] {
  const { name } = score
  const results =
    name === LOSS.name ? groups : groups.flatMap(({ metrics }) => metrics.filter(each => each.name === name))
  const comparisons = results.flatMap(result => result.comparisons)
  return arm => {
    // Runs whose sites ended with different models are left out of comparisons, and this arm has no others.
    if (countApart(arm) > 0 && arm.comparable.size === 0) return 'not ranked'
    const found = comparisons.find(other => other.arm === arm)
    return found ? describeDifference(found.differences[currency], score) : arm.name === baseline ? 'baseline' : NOTHING
  }
}

function verdictColumn(baseline: string): Column {
  return {
    title: 'verdict',
    cell: (arm, comparison) =>
      arm.name === baseline ? NOTHING : (comparison && describeVerdict(comparison.differences.tokens)) || NOTHING,
  }
}

/** Counts an arm's runs, as in "5", "4 of 5 (1 failed)" or "5 (2 missed the target)". */
function describeRuns(arm: ArmResult): string {
  const { planned, finished, censored, failed, missing } = arm.runs
  const complete = finished + censored
  const remarks = [
    censored > 0 ? `${censored} missed the target` : '',
    failed > 0 ? `${failed} failed` : '',
    countApart(arm) > 0 ? `${countApart(arm)} with different models` : '',
    missing > 0 ? `${missing} not run` : '',
  ].filter(remark => remark !== '')
  const counted = complete === planned ? String(complete) : `${complete} of ${planned}`
  return remarks.length > 0 ? `${counted} (${remarks.join(', ')})` : counted
}

function describeExchanges({ exchanges: { tried, ok, failed } }: ArmResult): string {
  if (tried === 0) return 'none'
  const reasons = Object.entries(failed)
    .filter(([, times]) => times > 0)
    .toSorted(([a, n], [b, m]) => m - n || (a < b ? -1 : 1))
    .map(([reason, times]) => `${reason.replaceAll('-', ' ')} ${formatCount(times)}`)
  return [`${formatPercent(ok / tried)} of ${formatCount(tried)}`, ...reasons].join(', ')
}

function describeStaleness({ stalenessQuantiles: found }: ArmResult): string {
  return found ? `${found.p50} / ${found.p95} / ${found.max}` : NOTHING
}

function spent(arm: ArmResult, currency: keyof ArmResult['toTarget'], format: (value: number) => string): string {
  return describeCensored(censoredMedian(arm.toTarget[currency].values()), format)
}

/** Formats a cost, as in "> 3.2 h" for a target that was not reached by then. */
function describeCensored(found: Censored | undefined, format: (value: number) => string): string {
  // "> 0 B" would say nothing: arms without communication send no bytes.
  if (!found || (found.censored && found.value === 0)) return NOTHING
  return `${found.censored ? '> ' : ''}${format(found.value)}`
}

function mean(estimate: Estimate | undefined, format: (value: number) => string): string {
  return estimate ? format(estimate.mean) : NOTHING
}

function describeFinal(arm: ArmResult, score: Score): string {
  const [found, { size }] = [finalEstimate(arm, score), arm.complete]
  if (!found) return size > 0 && score === LOSS ? 'not finite' : NOTHING
  const some = found.count < size ? `(${found.count} of ${size} finite)` : ''
  const { value } = formatOf(score)
  return [value(found.mean), formatInterval(found.interval, value), some].filter(part => part !== '').join(' ')
}
