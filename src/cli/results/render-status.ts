import type { Curves, Series } from '../../dashboard/api/curves.ts'
import type { RunInfo } from '../../dashboard/api/run.ts'
import type { SwarmState } from '../../dashboard/api/state.ts'
import { type Bar, type FigureName, methodText, pipelineBars, swarmFigures } from '../../dashboard/page/figures.ts'
import { namesText } from '../../run/records/result-text.ts'
import { costText, formatCount, formatDuration, formatPercent } from '../../tasks/format.ts'
import { sparkline } from '../terminal/chart.ts'
import { fitFields, pad, renderLine, type Span, span, spansWidth } from '../terminal/line.ts'
import { healthLine } from '../terminal/peer-states.ts'
import type { RenderOptions } from '../terminal/render-peer.ts'
import { caveatLines, notablePeers, overviewLines, renderMatrix } from './render-overview.ts'

const LABEL = 18
const VALUE = 10
const NOTE = 21
const MOST_ALERTS = 5

/** The lines that the smallest exchange matrix needs: one of two peers, and a count of the others. */
const LEAST_MATRIX = 4

/** Curves get what is left of a line, up to this many columns. */
const WIDEST_CURVE = 60

/** The fixed range for curves of shares, so that a share that never changes is not drawn at the bottom. */
const SHARE = [0, 1] as const

/**
 * Renders a swarm as lines of text, the most important first: the verdict, totals, alerts, curves, the peers and the
 * exchange matrix. The function is pure.
 */
export function renderStatus(
  run: RunInfo,
  state: SwarmState,
  curves: Curves,
  { columns, rows, paint }: RenderOptions,
): string[] {
  const { overview } = state
  const method = methodText(run, state.totals)
  const upper: Span[][] = [
    healthLine(state.health, state.time),
    headLine(run, state, columns),
    ...(method ? [[span(method)]] : []),
    ...failedLines(run),
    ...(overview ? caveatLines(overview, columns) : []),
    ...waitLines(state),
    ...alertLines(state),
    ...(overview ? overviewLines(overview, columns, state.totals.unit) : []),
    ...curveLines(state, curves, columns),
    ...pipelineLines(state),
    ...costLines(state),
    ...pathLines(state),
    [],
    ...notablePeers(state, columns),
  ]
  const room = Math.max(1, rows - 1)
  const left = room - upper.length - 1
  const matrix = overview ? [] : renderMatrix(state, columns, left < LEAST_MATRIX ? Number.POSITIVE_INFINITY : left)
  const lines = [...upper, [], ...matrix]
  while (lines.at(-1)?.length === 0) lines.pop()
  return fitLines(lines, upper.length, room).map(line => renderLine(line, columns, paint).trimEnd())
}

/**
 * Cuts the lines to the room. A matrix is shown whole or not at all, and a last line counts what is missing of lists.
 */
function fitLines(lines: readonly Span[][], upper: number, room: number): readonly Span[][] {
  if (lines.length <= room) return lines
  const shown = Math.max(1, Math.min(upper, room - 1))
  const more = span(`… ${lines.length - shown} more lines in a taller terminal`, 'faint')
  return [...lines.slice(0, shown), [more]].slice(0, room)
}

function headLine(
  { mode, title, indexed, from }: RunInfo,
  { totals, time, peers }: SwarmState,
  columns: number,
): Span[] {
  const { live, lost, left, step, totalSteps, tokens, unit } = totals
  const moment = mode === 'live' ? 'live' : `ended ${new Date(time).toISOString().slice(0, 19).replace('T', ' ')} UTC`
  const there = [`${live} live`, lost > 0 && `${lost} lost`, left > 0 && `${left} left`].filter(Boolean)
  return fitFields(
    [],
    [
      [span(title, 'strong')],
      from === null ? undefined : [span(moment, mode === 'live' ? 'good' : 'faint')],
      indexed < 1 ? [span(`${formatPercent(indexed)} of the records read`, 'accent')] : undefined,
      [span(peers.length === 0 ? 'no peers yet' : there.join(', '))],
      peers.length > 0 ? [span(totalSteps === null ? `step ${step}` : `step ${step}/${totalSteps}`)] : undefined,
      totals.totalTokens === null || totals.done === null
        ? undefined
        : [span(`${Math.floor(100 * totals.done)}% of ${formatCount(totals.totalTokens)} ${unit}s`)],
      mode === 'live' && totals.millisecondsLeft
        ? [span(`${formatDuration(totals.millisecondsLeft)} left`)]
        : undefined,
      tokens > 0 ? [span(`${formatCount(tokens)} ${unit}s`)] : undefined,
    ],
    columns,
  )
}

function failedLines({ sources }: RunInfo): Span[][] {
  const failed = sources.find(({ problem }) => problem !== null)
  const damaged = sources.filter(source => source.damaged > 0)
  const lines = damaged.reduce((sum, source) => sum + source.damaged, 0)
  return [
    ...(failed ? [[span('FAILED   ', 'bad'), span(`${failed.name}: ${failed.problem}`)]] : []),
    ...(lines > 0
      ? [
          [
            span('damaged  ', 'bad'),
            span(
              `${lines} of the lines of ${damaged[0]!.name}${damaged.length > 1 ? ' and others' : ''} are not valid events`,
            ),
          ],
        ]
      : []),
  ]
}

/** Renders the run's cost without its bytes, which have a curve of their own. */
function costLines({ totals: { cost, unit } }: SwarmState): Span[][] {
  return cost ? [[span('cost'.padEnd(LABEL + 1), 'faint'), span(costText({ ...cost, bytesPerToken: null }, unit))]] : []
}

function waitLines({ peers, time }: SwarmState): Span[][] {
  const waits = Map.groupBy(
    peers.flatMap(({ name, wait }) => (wait ? { name, ...wait } : [])),
    ({ text }) => text,
  )
  return [...waits].slice(0, MOST_ALERTS).map(([text, sites]) => {
    const { since, limitMs } = sites.reduce((a, b) => (b.since < a.since ? b : a))
    const length = `${formatDuration(time - since)}${limitMs === null ? '' : ` of at most ${formatDuration(limitMs)}`}`
    return [span(pad('waiting', LABEL + 1), 'faint'), span(`${length} for ${text}; at ${namesText(sites)}`)]
  })
}

function alertLines({ alerts }: SwarmState): Span[][] {
  const hidden = alerts.length - MOST_ALERTS
  return [
    ...alerts
      .slice(0, MOST_ALERTS)
      .map(({ level, message }) => [span(level === 'critical' ? 'CRITICAL ' : 'alert    ', 'bad'), span(message)]),
    ...(hidden > 0 ? [[span(`… and ${hidden} more alerts`, 'bad')]] : []),
  ]
}

/** How many pairs are connected directly, and which through a relay. */
function pathLines({ edges, peers }: SwarmState): Span[][] {
  const { direct = [], relayed = [] } = Object.groupBy(edges, ({ path }) => path ?? 'unknown')
  if (direct.length + relayed.length === 0) return []
  const names = new Map(peers.map(({ id, name }) => [id, name]))
  const pairs = namesText(relayed.map(({ a, b }) => ({ name: `${names.get(a) ?? a} ↔ ${names.get(b) ?? b}` })))
  const counts = `${direct.length} direct, ${relayed.length} relayed`
  return [[span(pad('paths', LABEL), 'faint'), span(' '), span(counts, 'strong'), span(pairs && `: ${pairs}`)]]
}

function pipelineLines({ peers, edges }: SwarmState): Span[][] {
  const { busy, links } = pipelineBars(peers, edges)
  const lines = (title: string, bars: readonly Bar[]): Span[][] =>
    bars.map(({ name, text }, i) => figureLine(i === 0 ? title : '', text, name))
  return [...lines('busy share', busy), ...lines('link rate', links)]
}

function figureLine(title: string, value: string, note: string): Span[] {
  return [
    span(`${pad(title, LABEL)} `, 'faint'),
    span(`${value.padEnd(VALUE)} `, 'strong'),
    span(`${note.padEnd(NOTE)} `, 'faint'),
  ]
}

function curveLines({ totals }: SwarmState, { swarm, metrics }: Curves, columns: number): Span[][] {
  const figures = swarmFigures(totals)
  const rows: [name: FigureName, series: Series, between?: readonly [low: number, high: number]][] = [
    ['loss', swarm.loss],
    ['validationLoss', swarm.validationLoss],
    ['metric', metrics?.find(({ name }) => name === totals.metrics?.[0]?.name)?.values ?? []],
    ['slowest', []],
    ['tokensPerSecond', swarm.tokensPerSecond],
    ['consensusDistance', swarm.consensusDistance],
    ['staleness', swarm.staleness],
    ['exchanges', swarm.exchangeSuccess, SHARE],
    ['bytesPerToken', swarm.bytesPerToken],
    ['trainingShare', swarm.trainingShare, SHARE],
  ]
  return rows.flatMap(([name, series, between]) => {
    const figure = figures[name]
    if (!figure) return []
    const line = figureLine(figure.title, figure.value, figure.note)
    const known = series.filter(each => each !== null)
    const room = Math.min(WIDEST_CURVE, columns - spansWidth(line))
    if (known.length > 1 && room >= 4) return [[...line, span(sparkline(known, room, between), 'accent')]]
    return [[...line.slice(0, -1), span(figure.note, 'faint')]]
  })
}
