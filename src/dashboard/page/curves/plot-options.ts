import type uPlot from 'uplot'
import { element } from '../../../browser/element.ts'
import type { Drawing, Line, PlotInit } from './drawing.ts'
import { logTicks } from './log-ticks.ts'

export interface PlotOptions extends Pick<Drawing, 'lines' | 'axis' | 'log'> {
  /** Whether the reader has zoomed in: then new data leave the horizontal axis alone. */
  zoomed(): boolean
}

/** With more points than this, a line has no dots. */
const MAX_DOTS = 40

/** What uPlot needs to draw the lines into an area, in the page's own letters and colours. */
export function plotOptions(init: PlotInit, { lines, axis, log, zoomed }: PlotOptions, area: HTMLElement) {
  const rem = Number.parseFloat(getComputedStyle(document.documentElement).fontSize)
  const colour = colourReader(area)
  const look = {
    stroke: colour('var(--muted)'),
    font: `${Math.round(0.76 * rem)}px system-ui, sans-serif`, // uPlot takes whole pixels only
    grid: { stroke: colour('var(--line)'), width: 1 },
    ticks: { show: false },
  }
  const axisFormat = init.axisFormat ?? init.format
  const options: uPlot.Options = {
    width: Math.max(80, area.clientWidth),
    height: Math.max(60, area.clientHeight),
    ms: 1,
    legend: { show: false },
    cursor: { drag: { x: true, y: false }, points: { size: 5 }, sync: { key: 'curves', setSeries: false } },
    padding: [0.5 * rem, 1.7 * rem, 0, 0],
    scales: {
      x: { time: false, auto: (_plot, anew) => anew || !zoomed() },
      y: { distr: log ? 3 : 1, range: (_plot, low, high) => verticalRange(init, log, low, high) },
    },
    axes: [
      {
        ...look,
        size: 1.7 * rem,
        gap: 0.5 * rem,
        space: 4.4 * rem,
        incrs: [...axis.steps],
        splits: (_plot, _axis, from, to, step) => axis.ticks(from, to, step),
        values: (_plot, ticks, _axis, _space, step) => axis.labels(ticks, step),
      },
      {
        ...look,
        size: (_plot, ticks) => Math.max(3.1, 0.35 + 0.48 * longest(ticks)) * rem,
        gap: 0.25 * rem,
        // A low chart needs close ticks to have more than one.
        space: (_plot, _axis, _min, _max, height) => Math.min(1.6 * rem, Math.max(rem, height / 5)),
        ...(log && {
          splits: (plot: uPlot, _axis: number, from: number, to: number) =>
            logTicks(from, to, plot.bbox.height / devicePixelRatio / (1.6 * rem)),
          filter: (_plot: uPlot, ticks: number[]) => ticks,
        }),
        values: (_plot, ticks) => ticks.map(tick => axisFormat(tick)),
      },
    ],
    series: [
      {},
      ...lines.map(line => ({
        label: line.label,
        stroke: colour(colourOf(line)),
        width: line.width ?? 1,
        dash: line.dash ? [...line.dash] : undefined,
        points: { show: (plot: uPlot, i: number) => line.dots === true && areFew(plot.data[i]!), size: 5 },
      })),
    ],
    bands: lines.flatMap((line, i) =>
      line.band
        ? [{ series: [i + 1, i + 2] as [number, number], fill: colour(colourOf(line)) as unknown as () => string }]
        : [],
    ),
  }
  return options
}

/** Returns a line's colour as a CSS value. */
export function colourOf({ colour, faint }: Pick<Line, 'colour' | 'faint'>): string {
  return faint ? `color-mix(in srgb, var(--${colour}) 32%, transparent)` : `var(--${colour})`
}

function verticalRange(init: PlotInit, log: boolean, low: number | null, high: number | null): uPlot.Range.MinMax {
  if (init.range) return [...init.range]
  const to = high ?? 1
  if (log) return [(low ?? 0.1) * 0.96, to * 1.04]
  const from = init.zeroBased ? Math.min(0, low ?? 0) : (low ?? 0)
  const room = (to - from || Math.abs(to) || 1) * 0.06
  return [init.zeroBased ? from : from - room, to + room]
}

/** Resolves a colour when it is drawn: the theme may have changed. */
function colourReader(area: HTMLElement): (colour: string) => () => string {
  const probe = element('span', { hidden: true })
  area.append(probe)
  return colour => () => {
    probe.style.color = colour
    return getComputedStyle(probe).color
  }
}

function areFew(values: uPlot.AlignedData[number]): boolean {
  return Array.from<unknown>(values).filter(value => value != null).length <= MAX_DOTS
}

function longest(texts: readonly string[] | null): number {
  return Math.max(0, ...(texts ?? []).map(text => text.length))
}
