import { type CellRecord, type CellSample, ownSamples } from '../cell-record.ts'
import {
  durationUnit,
  formatBytes,
  formatCount,
  formatDuration,
  formatLoss,
  formatScientific,
  formatTick,
} from '../figure/format.ts'
import type { ChartAxis, Line, LineChart } from '../figure/line-chart.ts'
import type { Domain } from '../figure/scale.ts'
import { ofSites, plainScore, type Score, scoreIn, siteScore, sitesOf, TRAINING_LOSS } from '../score.ts'
import type { GroupResult } from './analysis.ts'
import { type ArmResult, countApart } from './arm-result.ts'
import { curveOf, meanCurve } from './mean-curve.ts'
import { formatOf } from './table.ts'

type Read = (sample: CellSample) => number

interface Horizontal {
  readonly title: string
  readonly pick: Read
  readonly kind: 'linear' | 'log'
  /** Describes the axis for a domain, whose end decides the unit, such as minutes or hours. */
  readonly axis: (domain: Domain) => Pick<ChartAxis, 'label' | 'format' | 'formatValue' | 'unit'>
}

export const overTokens: Horizontal = {
  title: 'tokens',
  pick: sample => sample.tokens,
  kind: 'linear',
  axis: () => ({ label: 'tokens, all peers', format: formatCount }),
}

export const overImages: Horizontal = {
  ...overTokens,
  title: 'images',
  axis: () => ({ label: 'images, all peers', format: formatCount }),
}

export const overAllSteps: Horizontal = {
  ...overTokens,
  title: 'steps of all sites',
  axis: () => ({ label: 'steps, all sites', format: formatCount }),
}

export const overSteps: Horizontal = {
  title: 'steps',
  pick: sample => sample.steps ?? 0,
  kind: 'linear',
  axis: () => ({ label: 'steps of each site', format: formatCount }),
}

export const overRounds: Horizontal = {
  title: 'averaging rounds',
  pick: sample => sample.rounds ?? 0,
  kind: 'linear',
  axis: () => ({ label: 'averaging rounds', format: formatCount }),
}

export function overTime(label: string): Horizontal {
  return {
    title: label,
    pick: sample => sample.time,
    kind: 'linear',
    axis: ([, end]) => {
      const [length, unit] = durationUnit(end)
      return {
        label: `${label} (${unit})`,
        unit: length,
        format: value => formatCount(value / length),
        formatValue: formatDuration,
      }
    },
  }
}

export const overBytes: Horizontal = {
  title: 'bytes sent',
  pick: sample => sample.bytes,
  kind: 'log',
  axis: () => ({ label: 'bytes sent, all peers (logarithmic)', format: formatBytes }),
}

const SPREAD = 'Line: mean over seeds. Bars: from the lowest to the highest seed.'

/** Validation loss of the averaged model against a cost. Undefined if there is nothing to draw. */
export function lossFigure(
  group: GroupResult,
  over: Horizontal,
  target: number | undefined,
  showsStart = false,
): LineChart | undefined {
  const { lines, absent } = linesOf(group, over, sample => sample.lossMean)
  const x = horizontal(lines, over)
  if (!x) return undefined
  const begun = group.arms.flatMap(({ complete }) => [...complete.values()].map(cell => cell.samples[0]!.lossMean))
  const { domain, cut } = lossDomain(lines, Math.max(...begun), target, showsStart)
  return {
    title: `Loss against ${over.title}`,
    x,
    y: {
      label: 'validation loss (nats per token)',
      kind: 'linear',
      domain,
      format: formatTick,
      formatValue: formatLoss,
    },
    lines,
    rules: target === undefined ? [] : [{ y: target, label: 'target' }],
    notes: notes(lines, [
      cut ? `Losses above ${formatCount(domain[1])} are cut off.` : '',
      ...absenceNotes(absent, cell => over.kind === 'log' && cell.samples.every(sample => over.pick(sample) === 0)),
    ]),
  }
}

/** A named metric against a cost. Undefined if there is nothing to draw. */
export function metricFigure(
  group: GroupResult,
  over: Horizontal,
  metric: Score,
  target?: number,
): LineChart | undefined {
  const { lines, absent } = linesOf(group, over, sample => scoreIn(sample, metric), sitesOf(metric) && withOwnModels)
  const isOfTraining = plainScore(metric).name === TRAINING_LOSS.name
  return scoreChart(lines, over, metric, {
    title: `${isOfTraining ? 'The' : 'Validation'} ${metric.name} against ${over.title}`,
    rules: target === undefined ? [] : [{ y: target, label: 'target' }],
    notes: notes(
      lines,
      absenceNotes(absent, cell => cell.samples.every(sample => over.pick(sample) === 0)),
    ),
  })
}

const OWN_MODELS = 'The sites’ own models, before any final mean.'

const withOwnModels = (cell: CellRecord): CellRecord => ({ ...cell, samples: ownSamples(cell) })

/** The score of each arm's worst site. Undefined if there is nothing to draw. */
export function worstSiteFigure({ arms }: GroupResult, over: Horizontal, score: Score): LineChart | undefined {
  const worst = (cell: CellRecord) =>
    curveOf(withOwnModels(cell), over.pick, sample => scoreIn(sample, ofSites(score, 'worst')))
  const lines = arms
    .map(arm => ({
      label: labelOf(arm),
      index: arm.index,
      points: meanCurve(Array.from(arm.complete.values(), worst)),
    }))
    .filter(({ points }) => points.length > 0)
  return scoreChart(lines, over, score, { title: `The worst site’s ${score.name}`, notes: notes(lines, [OWN_MODELS]) })
}

/** The curve of each site under an arm's first seed. Undefined without scores of sites. */
export function sitesFigure(
  { name, index, complete }: ArmResult,
  over: Horizontal,
  score: Score,
): LineChart | undefined {
  const [cell] = complete.values().map(withOwnModels)
  if (!cell?.samples.some(({ sites }) => sites)) return undefined
  const scoreOf =
    (site: number): Read =>
    sample => {
      const found = sample.sites?.find(each => each.site === site)
      return found ? siteScore(found, score) : Number.NaN
    }
  // Between its first and last sample, a large swarm has scores of only a few sites.
  const between = cell.samples.length > 2 ? cell.samples.slice(1, -1) : cell.samples
  const sites = new Set(between.flatMap(({ sites = [] }) => sites.map(({ site }) => site)))
  const members = Array.from(sites, site => curveOf(cell, over.pick, scoreOf(site)))
  const points = meanCurve([curveOf(cell, over.pick, sample => scoreIn(sample, ofSites(score, 'worst')))])
  return scoreChart([{ label: name, index, points, members }], over, score, {
    title: `Each site’s ${score.name}, seed ${cell.seed}`,
    notes: [`${OWN_MODELS} Thin lines: the sites. Thick line: the worst.`],
  })
}

function scoreChart(
  lines: readonly Line[],
  over: Horizontal,
  score: Score,
  words: Pick<LineChart, 'title' | 'rules' | 'notes'>,
): LineChart | undefined {
  const x = horizontal(lines, over)
  if (!x) return undefined
  const [low, high] = rangeOf(lines)
  const room = (high - low) * 0.04
  const domain: Domain = [low - room, high + room]
  const { tick, value } = formatOf(score)
  return {
    ...words,
    x,
    y: { label: score.name, kind: 'linear', domain, format: tick, formatValue: value },
    lines,
  }
}

const labelOf = (arm: ArmResult): string => (countApart(arm) > 0 ? `${arm.name} (different models)` : arm.name)

/** Ξ / ‖x̄‖² up to which peers differ only by the rounding of float32. Drawn, such values would flatten the other lines. */
export const ROUNDING = 1e-13

/** Consensus distance against tokens, on a logarithmic axis. */
export function consensusFigure(group: GroupResult, over = overTokens): LineChart | undefined {
  const distance: Read = ({ consensusDistance, relativeConsensusDistance }) =>
    relativeConsensusDistance > ROUNDING ? consensusDistance : 0
  const { lines, absent } = linesOf(group, over, sample => (distance(sample) > 0 ? distance(sample) : Number.NaN))
  const x = horizontal(lines, over)
  if (!x) return undefined
  return {
    title: 'Consensus distance',
    x,
    y: {
      label: 'Ξ = mean of ‖xᵢ − x̄‖² over peers (logarithmic)',
      kind: 'log',
      domain: rangeOf(lines),
      format: formatScientific,
    },
    lines,
    notes: notes(
      lines,
      absenceNotes(absent, cell => cell.samples.every(sample => distance(sample) === 0), 'Zero up to rounding'),
    ),
  }
}

function rangeOf(lines: readonly Line[]): Domain {
  const values = lines.flatMap(line => [
    ...line.points.flatMap(point => [point.low, point.high]),
    ...[...(line.broken ?? []), ...(line.members ?? [])].flatMap(run => run.map(point => point.y)),
  ])
  return [Math.min(...values), Math.max(...values)]
}

/** Returns a line for each arm. `absent` has the arms that ran, but have no value that the axes can show. */
function linesOf(
  group: GroupResult,
  over: Horizontal,
  y: Read,
  shown = (cell: CellRecord): CellRecord => cell,
): { lines: Line[]; absent: ArmResult[] } {
  const lines: Line[] = []
  const absent: ArmResult[] = []
  const visible = (points: readonly { x: number; y: number }[]) =>
    over.kind === 'log' ? points.filter(point => point.x > 0) : [...points]
  for (const arm of group.arms) {
    const { index, complete, failed } = arm
    const curves = [...complete.values()].map(cell => visible(curveOf(shown(cell), over.pick, y)))
    const broken = failed.map(cell => visible(curveOf(cell, over.pick, y))).filter(run => run.length > 0)
    const points = meanCurve(curves)
    if (points.length > 0 || broken.length > 0) lines.push({ label: labelOf(arm), index, points, broken })
    else if (complete.size > 0) absent.push(arm)
  }
  return { lines, absent }
}

function absenceNotes(
  absent: readonly ArmResult[],
  isZero: (cell: CellRecord) => boolean,
  zeroIs = 'Always zero',
): string[] {
  const zero = absent.filter(({ complete }) => [...complete.values()].every(isZero))
  const rest = absent.filter(arm => !zero.includes(arm))
  const names = (arms: readonly ArmResult[]) => arms.map(arm => arm.name).join(', ')
  return [
    zero.length > 0 ? `${zeroIs}, so not on the logarithmic axis: ${names(zero)}.` : '',
    rest.length > 0 ? `No finite values: ${names(rest)}.` : '',
  ]
}

function horizontal(lines: readonly Line[], over: Horizontal): ChartAxis | undefined {
  const values = lines.flatMap(line => [...line.points, ...(line.broken ?? []).flat()].map(point => point.x))
  if (values.length === 0) return undefined
  const domain: Domain = [over.kind === 'log' ? Math.min(...values) : 0, Math.max(...values)]
  return { kind: over.kind, domain, ...over.axis(domain) }
}

/**
 * Chooses the range of the loss axis, from the lowest loss to the highest value after the first fifth of any line: the
 * steep first steps would flatten the rest. Lines that rise are shown up to a little above the initial loss. Failed
 * runs do not stretch the axis, unless there are no others.
 * @param start the highest loss with which a run began; not finite if all failed
 * @param showsStart includes the first fifth, as for a script, whose few evaluations all count
 */
function lossDomain(
  lines: readonly Line[],
  start: number,
  target: number | undefined,
  showsStart: boolean,
): { domain: Domain; cut: boolean } {
  const complete = lines.filter(line => line.points.length > 0).map(line => line.points)
  const broken = lines.flatMap(line => line.broken ?? []).map(run => run.map(({ x, y }) => ({ x, y, low: y, high: y })))
  const runs = complete.length > 0 ? complete : broken
  const later = runs.flatMap(run => run.slice(showsStart ? 0 : Math.floor(run.length / 5)))
  const low = Math.min(...runs.flat().map(point => point.low), target ?? Number.POSITIVE_INFINITY)
  const most = Number.isFinite(start) ? low + (start - low) * 1.25 : Number.POSITIVE_INFINITY
  const high = Math.min(Math.max(...later.map(point => point.high)), most)
  const room = (high - low) * 0.04
  return { domain: [low - room, high + room], cut: [...runs, ...broken].flat().some(point => point.high > high + room) }
}

function notes(lines: readonly Line[], more: readonly string[]): string[] {
  const hasSpread = lines.some(line => line.points.some(point => point.low < point.high))
  const broken = lines.some(line => (line.broken ?? []).length > 0)
  return [
    hasSpread ? SPREAD : 'Line: one seed.',
    broken ? 'Thin lines that end in a cross: failed runs.' : '',
    ...more,
  ].filter(note => note !== '')
}
