import { element } from '../../../browser/element.ts'
import { loss, quantity } from '../../../browser/format.ts'
import type { CurveName, Curves } from '../../api/curves.ts'
import type { RunRecord } from '../../api/runs.ts'
import { chartControls } from '../curves/chart-controls.ts'
import type { Drawing, Line, PlotInit } from '../curves/drawing.ts'
import { horizontalAxis } from '../curves/horizontal-axis.ts'
import { plot } from '../curves/plot.ts'
import { pointsOf, positionsOf, type Values } from '../curves/series.ts'
import { swarmPlots } from '../curves/swarm-plots.ts'
import { comparisonTable, sharedUnit } from './comparison-table.ts'

export interface Comparison {
  show(runs: readonly RunRecord[]): void
  restyle(): void
}

/** Most points of a curve: these plots are larger than those of a dashboard. The peers of a swarm evaluate at about the same time. */
const MAX_POINTS = 400
const MAX_EVALUATIONS = 64

const plots = (unit: string): (PlotInit & { curve: CurveName })[] => [
  { curve: 'validationLoss', title: 'Validation loss', format: loss, axisFormat: quantity },
  { curve: 'loss', title: 'Training loss', format: loss, axisFormat: quantity },
  ...swarmPlots(unit),
]

/** The curves of several runs over each other, and a table of what they came to and of the settings that differ. */
export function comparison(root: HTMLElement, leaveOut: (run: string) => void): Comparison {
  const drawn = plots('token').map(init => ({ curve: init.curve, plot: plot(init) }))
  const controls = chartControls(draw)
  const table = comparisonTable(leaveOut)
  const [validation, training, ...others] = drawn.map(({ plot }) => plot.root)
  root.append(
    table.legend,
    controls.root,
    element('div', { class: 'charts main' }, validation!, training!),
    table.root,
    element('div', { class: 'charts' }, ...others),
  )
  let shown: readonly RunRecord[] = []

  function draw(): void {
    const { over, log, smoothing } = controls.view
    const unit = sharedUnit(shown)
    controls.setUnit(unit)
    for (const [i, { title }] of plots(unit).entries()) drawn[i]!.plot.rename(title)
    const runs = shown.map(({ summary, curves }) => {
      const positions = positionsOf(curves, over, trainsFrom(curves)).map(x => Math.max(0, x))
      const [points, few] = [MAX_POINTS, MAX_EVALUATIONS].map(most => pointsOf(curves, positions, most))
      return { summary, curves, points: points!, few: few! }
    })
    const xs = [...new Set(runs.flatMap(({ points, few }) => [...points.xs, ...few.xs]))].sort((a, b) => a - b)
    const places = new Map(xs.map((x, i) => [x, i]))
    const common: Omit<Drawing, 'lines'> = { xs, axis: horizontalAxis(over, true, unit), log, smoothing }
    for (const { curve, plot } of drawn) {
      const sparse = curve === 'validationLoss'
      const lines = runs.map(({ summary, curves, points, few }, i): Line => {
        const used = sparse ? few : points
        const values = placed(used.of(curves.swarm[curve]), used.xs, places)
        return { label: summary.id, values, colour: `run-${i}`, width: 1.75, noisy: !sparse, dots: sparse }
      })
      // One that trains alone sends nothing.
      plot.root.hidden = lines.every(({ values }) => values.every(value => !value))
      plot.show({ ...common, lines })
    }
  }

  return {
    show(runs) {
      root.classList.toggle('loaded', runs.length > 0)
      shown = runs
      table.show(runs)
      draw()
    },
    restyle() {
      for (const { plot } of drawn) plot.restyle()
    },
  }
}

/** When the first loss was recorded: before that a run reads its data and compiles. */
function trainsFrom({ times, swarm }: Curves): number {
  const first = times.findIndex((_, i) => (swarm.loss[i] ?? swarm.validationLoss[i] ?? null) !== null)
  return times[Math.max(0, first)] ?? 0
}

/** A run's values at the points of all runs. */
function placed(values: Values, xs: readonly number[], places: ReadonlyMap<number, number>): Values {
  const all: (number | null | undefined)[] = Array.from({ length: places.size })
  values.forEach((value, i) => {
    all[places.get(xs[i]!)!] = value
  })
  return all
}
