import { loss, quantity } from '../../../browser/format.ts'
import type { CurveName, Curves } from '../../api/curves.ts'
import type { Totals } from '../../api/state.ts'
import type { SwarmModel } from '../swarm-model.ts'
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
  show(curves: Curves, selected: string | undefined): void
  /** Figures of the moment; one that is the end is not marked in the curves. */
  moveTo(model: SwarmModel, atEnd: boolean, selected: string | undefined): void
  restyle(): void
}

/** More single lines than these make a band instead. */
const MAX_SINGLE = 40

/** Most points of a curve: more of them in a small plot are noise. */
const MAX_POINTS = 128

export function curvesPanel(root: HTMLElement): CurvesPanel {
  const losses = plot({ title: 'Loss', headed: ['mean', 'validation', 'selected'], format: loss, axisFormat: quantity })
  const others = swarmPlots.map(init => ({ curve: init.curve, plot: plot({ ...init, headed: ['all'] }) }))
  const staleness = stalenessHistogram()
  const outcomes = outcomeBars()
  const controls = chartControls(draw)
  const place = (curve: CurveName) => others.find(other => other.curve === curve)!.plot.root
  losses.root.classList.add('wide')
  root.append(
    controls.root,
    losses.root,
    place('tokensPerSecond'),
    place('consensusDistance'),
    staleness.root,
    place('exchangeSuccess'),
    outcomes.root,
    place('roundTripMs'),
    place('bytesPerToken'),
    place('trainingShare'),
  )
  const plots: Plot[] = [losses, ...others.map(other => other.plot)]
  let shown: { curves: Curves; selected: string | undefined } | undefined

  function draw(): void {
    if (!shown) return
    const { curves, selected } = shown
    const { over, log, smoothing } = controls.view
    const points = pointsOf(curves, positionsOf(curves, over), MAX_POINTS)
    const incidents = (curves.incidents ?? []).map(({ kind, time }) => ({ kind, x: positionOf(time)! }))
    const common = { xs: points.xs, axis: horizontalAxis(over), log, smoothing, incidents }
    losses.show({ ...common, lines: lossLines(curves, selected, points.of) })
    for (const { curve, plot } of others) {
      const values = points.of(curves.swarm[curve])
      plot.show({ ...common, lines: [{ label: 'all', values, colour: 'curve', width: 1.75, noisy: true }] })
    }
  }

  /** Where a moment lies on the horizontal axis. */
  function positionOf(time: number | undefined): number | undefined {
    const { over } = controls.view
    if (!shown || time === undefined || over === 'time') return time
    return shown.curves[over][Math.max(0, indexAt(shown.curves.times, time))]
  }

  return {
    show(curves, selected) {
      shown = { curves, selected }
      draw()
    },
    moveTo(model, atEnd, selected) {
      const { totals } = model
      const position = positionOf(atEnd ? undefined : model.time)
      const chosen = selected === undefined ? undefined : model.peers.get(selected)?.loss
      losses.moveTo(position, { mean: totals?.loss, validation: totals?.validationLoss, selected: chosen })
      for (const other of others) other.plot.moveTo(position, { all: totals && figureOf(totals, other.curve) })
      staleness.show(model.totals?.staleness)
      outcomes.show(model.totals?.exchanges)
    },
    restyle() {
      for (const each of plots) each.restyle()
    },
  }
}

/** The swarm's figure of the moment; undefined where the totals have none. */
function figureOf(totals: Totals, curve: CurveName): Figures[string] {
  if (curve === 'exchangeSuccess') return totals.recentSuccess
  if (curve === 'roundTripMs' || curve === 'staleness' || curve === 'peers') return undefined
  return totals[curve]
}

/** Each peer faintly, or their band where they are many; the mean, the validation and the selected peer above them. */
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
  if (swarm.validationLoss.some(value => value !== null)) {
    lines.push({
      label: 'validation',
      values: values(swarm.validationLoss),
      colour: 'curve-2',
      width: 1.75,
      dash: [6, 3],
      dots: true,
    })
  }
  if (chosen) lines.push({ label: 'selected', values: values(chosen.loss), colour: 'ink', width: 1.75, noisy: true })
  return lines
}
