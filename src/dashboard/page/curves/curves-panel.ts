import { element } from '../../../browser/element.ts'
import { capitalized, loss, quantity, whole } from '../../../browser/format.ts'
import type { CurveName, Curves } from '../../api/curves.ts'
import type { Totals } from '../../api/state.ts'
import { metricFormat, metricTitle, pipelineBars, settingOf, stalenessBound } from '../figures.ts'
import { type SwarmModel, unitOf } from '../swarm-model.ts'
import { barChart } from './bar-chart.ts'
import { chartControls } from './chart-controls.ts'
import type { Figures, Line } from './drawing.ts'
import { horizontalAxis } from './horizontal-axis.ts'
import { outcomeBars } from './outcome-bars.ts'
import { type Plot, plot } from './plot.ts'
import { indexAt, pointsOf, positionsOf } from './series.ts'
import { stalenessHistogram } from './staleness-histogram.ts'
import { swarmPlots } from './swarm-plots.ts'

/** All curves beside the graph. */
export interface CurvesPanel {
  /** Shows the figures of the model's moment, and marks that moment in the curves unless it is the end. */
  show(model: SwarmModel, curves: Curves | undefined, view: { atEnd: boolean; selected: string | undefined }): void
  restyle(): void
}

/** With more peers than this, their single lines are replaced by a band. */
const MAX_SINGLE = 40

/** Most points of a curve: more of them in a small plot are noise. */
const MAX_POINTS = 128

/** The most of the task's own metrics that get a chart. */
const MAX_METRICS = 4

/** All that the charts' lines and names depend on. They are drawn again only when some of it changes. */
interface Charted {
  readonly curves: Curves
  readonly selected: string | undefined
  readonly unit: string
  readonly algorithm: unknown
  readonly isSample: boolean | undefined
}

export function curvesPanel(root: HTMLElement): CurvesPanel {
  const losses = plot({ title: 'Loss', headed: ['mean', 'validation', 'selected'], format: loss, axisFormat: quantity })
  let shown: Charted | undefined
  const metrics = Array.from({ length: MAX_METRICS }, (_, i) => {
    const format = (value: number | null): string => metricFormat(metricsOf(shown?.curves)[i]?.name ?? '')(value)
    return plot({ title: '', headed: ['validation'], format, zeroBased: true })
  })
  const others = swarmPlots('token').map(init => ({ curve: init.curve, plot: plot({ ...init, headed: ['all'] }) }))
  const staleness = stalenessHistogram()
  const outcomes = barChart('Outcomes', 'outcomes')
  const busy = barChart('Busy share', 'pipeline')
  const links = barChart('Link rate', 'pipeline')
  const controls = chartControls(draw)
  const place = (curve: CurveName) => others.find(other => other.curve === curve)!.plot.root
  losses.root.classList.add('wide')
  const charts = element(
    'div',
    { class: 'cards' },
    losses.root,
    ...metrics.map(metric => metric.root),
    place('tokensPerSecond'),
    busy.root,
    links.root,
    place('consensusDistance'),
    staleness.root,
    place('exchangeSuccess'),
    place('roundTripMs'),
    place('bytesPerToken'),
    place('trainingShare'),
    outcomes.root,
  )
  root.append(controls.root, charts)
  const plots: Plot[] = [losses, ...metrics, ...others.map(other => other.plot)]
  for (const each of plots) each.root.hidden = each !== losses

  function draw(): void {
    if (!shown) return
    const { curves, selected, unit, algorithm, isSample } = shown
    controls.setUnit(unit)
    for (const [i, { title }] of swarmPlots(unit, isSample).entries()) others[i]!.plot.rename(title)
    const { over, log, smoothing } = controls.view
    const points = pointsOf(curves, positionsOf(curves, over), MAX_POINTS)
    const incidents = (curves.incidents ?? []).map(({ kind, time }) => ({ kind, x: positionOf(time)! }))
    const common = { xs: points.xs, axis: horizontalAxis(over, false, unit), log, smoothing, incidents }
    losses.show({ ...common, lines: lossLines(curves, selected, points.of) })
    for (const [i, metric] of metrics.entries()) {
      const series = metricsOf(curves)[i]
      metric.root.hidden = !series
      if (!series) continue
      metric.rename(capitalized(metricTitle(series.name, unit === 'token')))
      // A metric may be zero or negative, which a logarithmic scale cannot show.
      metric.show({ ...common, log: false, lines: [validationLine(points.of(series.values))] })
    }
    for (const { curve, plot } of others) {
      const values = points.of(curves.swarm[curve])
      plot.root.hidden = !applies(curve, values, algorithm)
      plot.show({ ...common, lines: [{ label: 'all', values, colour: 'curve', width: 1.75, noisy: true }] })
    }
  }

  /** Returns where a moment lies on the horizontal axis. */
  function positionOf(time: number | undefined): number | undefined {
    const { over } = controls.view
    if (!shown || time === undefined || over === 'time') return time
    return shown.curves[over][Math.max(0, indexAt(shown.curves.times, time))]
  }

  return {
    show(model, curves, { atEnd, selected }) {
      const { totals } = model
      const algorithm = settingOf(model.run, 'averaging', 'algorithm')
      const next = curves && { curves, selected, unit: unitOf(model), algorithm, isSample: totals?.isSample }
      if (next && Object.entries(next).some(([key, value]) => value !== shown?.[key as keyof Charted])) {
        shown = next
        draw()
      }
      const position = positionOf(atEnd ? undefined : model.time)
      const chosen = selected === undefined ? undefined : model.peers.get(selected)?.loss
      losses.moveTo(position, { mean: totals?.loss, validation: totals?.validationLoss, selected: chosen })
      for (const other of others) other.plot.moveTo(position, { all: totals && figureOf(totals, other.curve) })
      for (const [i, { name }] of metricsOf(curves).entries())
        metrics[i]?.moveTo(position, { validation: totals?.metrics?.find(each => each.name === name)?.last })
      // Synchronous algorithms have no setting for staleness, and none to show.
      const canBeStale = totals?.staleness.max || settingOf(model.run, 'averaging', 'staleness')
      staleness.show(canBeStale ? totals?.staleness : undefined, stalenessBound(model.run))
      outcomes.show(
        outcomeBars(totals?.exchanges),
        `${whole(totals?.exchanges.tried)} ${totals?.isSample ? 'in the sample' : 'tried'}`,
      )
      const pipeline = pipelineBars([...model.peers.values()], model.edges.values())
      busy.show(pipeline.busy, 'of wall time')
      links.show(pipeline.links, 'both ways')
    },
    restyle() {
      for (const each of plots) each.restyle()
    },
  }
}

/** Returns the metrics that get a chart. Long answers never match exactly, however well the model learns. */
function metricsOf(curves: Curves | undefined): NonNullable<Curves['metrics']> {
  return curves?.metrics?.filter(({ name, values }) => name !== 'exactMatch' || values.some(Boolean)) ?? []
}

function applies(curve: CurveName, values: Line['values'], algorithm: unknown): boolean {
  // Nobody answers a publication, so the only round trips are those of the final mean.
  if (curve === 'roundTripMs' && algorithm === 'fragments') return false
  // A curve of zeros measures something that this run does not do, unless all its exchanges fail.
  return values.filter(value => value || (value === 0 && curve === 'exchangeSuccess')).length > 1
}

/** The swarm's figure of the moment; undefined where the totals have none. */
function figureOf(totals: Totals, curve: CurveName): Figures[string] {
  if (curve === 'exchangeSuccess') return totals.recentSuccess
  if (curve === 'roundTripMs' || curve === 'staleness' || curve === 'peers') return undefined
  if (curve === 'tokensPerSecond' && totals.left > 0) return totals.meanTokensPerSecond ?? totals.tokensPerSecond
  return totals[curve]
}

/**
 * Returns the loss chart's lines: each peer's faintly, or a band for many, and above them the mean, the validation loss
 * and the selected peer's.
 */
function lossLines(
  { swarm, lossRange, peers }: Curves,
  selected: string | undefined,
  values: (series: readonly (number | null)[]) => Line['values'],
): Line[] {
  const chosen = peers.find(peer => peer.id === selected)
  const lines: Line[] =
    peers.length > MAX_SINGLE
      ? [
          { label: 'most', values: values(lossRange.greatest), colour: 'curve', faint: true, band: true },
          { label: 'least', values: values(lossRange.least), colour: 'curve', faint: true },
        ]
      : peers.map((peer): Line => ({ label: peer.id, values: values(peer.loss), colour: 'curve', faint: true }))
  lines.push({ label: 'mean', values: values(swarm.loss), colour: 'curve', width: 2, noisy: true })
  if (swarm.validationLoss.some(value => value !== null)) lines.push(validationLine(values(swarm.validationLoss)))
  if (chosen) lines.push({ label: 'selected', values: values(chosen.loss), colour: 'ink', width: 1.75, noisy: true })
  return lines
}

function validationLine(values: Line['values']): Line {
  return { label: 'validation', values, colour: 'curve-2', width: 1.75, dash: [6, 3], dots: true }
}
