import { quantity } from '../../browser/format.ts'
import { areMany, histogramText, QUARTILE_TITLES } from '../../core/mesh/spread.ts'
import type { Distribution, Overview } from '../../dashboard/api/overview.ts'
import type { RunList, RunSummary } from '../../dashboard/api/runs.ts'
import type { SwarmState } from '../../dashboard/api/state.ts'
import { namesText } from '../../run/records/result-text.ts'
import { formatCount, formatDuration, formatLoss } from '../../tasks/format.ts'
import { pad, type Span, span } from '../terminal/line.ts'
import { peerTable } from '../terminal/render-swarm.ts'
import { tableWithin } from '../terminal/table.ts'

/** The most peers in a matrix. With more, it can no longer be read. */
const MOST_PEERS = 24

/** The least width of a cell, in columns, is enough for a count. The greatest shows the beginning of a name. */
const LEAST_CELL = 6
const MOST_CELL = 8
const NAME = 10

/**
 * Renders the exchanges between pairs, with a row and a column for each peer that fits, the busiest first. A cell
 * counts the successful exchanges, with `!` where more than a tenth failed. The function is pure.
 * @param rows the most lines to use, at least 4
 */
export function renderMatrix({ peers, edges }: SwarmState, columns: number, rows: number): Span[][] {
  // Stages pass micro-batches on, which are no exchanges.
  if (edges.every(({ ok, failed }) => ok + failed === 0)) return []
  const counts = new Map<string, number>()
  for (const { a, b, ok } of edges) for (const id of [a, b]) counts.set(id, (counts.get(id) ?? 0) + ok)
  const longest = Math.max(...peers.map(({ name }) => name.length))
  const width = Math.min(MOST_CELL, Math.max(LEAST_CELL, longest + 1))
  const across = Math.min(MOST_PEERS, Math.floor((columns - NAME) / width))
  const all = counts.size <= Math.min(across, rows - 1)
  const room = all ? counts.size : Math.min(across, rows - 2)
  if (room < 2) return []
  const shown = peers
    .filter(({ id }) => counts.has(id))
    .toSorted((one, other) => counts.get(other.id)! - counts.get(one.id)!)
    .slice(0, room)
    .toSorted((one, other) => peers.indexOf(one) - peers.indexOf(other))
  const pairs = new Map(
    edges.flatMap(edge => [
      [`${edge.a}|${edge.b}`, edge],
      [`${edge.b}|${edge.a}`, edge],
    ]),
  )
  const cell = (row: string, column: string): Span => {
    const edge = pairs.get(`${row}|${column}`)
    if (!edge) return span(pad(row === column ? '' : '·', -width), 'faint')
    const failing = edge.failed > (edge.ok + edge.failed) / 10
    return span(pad(`${formatCount(edge.ok)}${failing ? '!' : ''}`, -width), failing ? 'bad' : 'plain')
  }
  const hidden = counts.size - shown.length
  return [
    [span(pad('exchanges', NAME), 'faint'), ...shown.map(({ name }) => span(` ${pad(name, 1 - width)}`, 'faint'))],
    ...shown.map(({ id, name }) => [span(pad(name, NAME), 'strong'), ...shown.map(other => cell(id, other.id))]),
    ...(hidden > 0 ? [[span(`… and ${hidden} more peers that exchanged`, 'faint')]] : []),
  ]
}

const TITLES = ['run', 'state', 'steps', 'validation loss', 'started (UTC)', 'took', 'peers', 'trained on', 'name']

/** Renders the runs of a directory as a table, the newest first, with as many columns as fit. The function is pure. */
export function renderRuns({ runs }: RunList, columns: number): string[] {
  return tableWithin(columns, TITLES, runs.map(cells))
}

function cells(run: RunSummary): (string | number)[] {
  return [
    run.id,
    run.state,
    run.totalSteps === null ? String(run.step) : `${run.step}/${run.totalSteps}`,
    run.validationLoss === null ? '-' : formatLoss(run.validationLoss),
    new Date(run.from).toISOString().slice(0, 16).replace('T', ' '),
    formatDuration(run.to - run.from),
    run.peers,
    `${formatCount(run.tokens)} ${run.unit}s`,
    run.name ?? '-',
  ]
}

const LABEL = 12
/** How many peers are named for each measure, and for each kind of trouble. */
const MOST_NAMED = 3

const MEASURES: Record<Distribution['measure'], [title: string, outlier: string, format: (value: number) => string]> = {
  loss: ['loss', 'high loss', quantity],
  validationLoss: ['validation', 'high valid.', quantity],
  tokensPerSecond: ['speed', 'slow', formatCount],
  step: ['step', 'behind', String],
  consensusDistance: ['consensus', 'far apart', quantity],
  partners: ['partners', 'isolated', String],
}

/**
 * Puts sentences after a label. They are wrapped rather than cut, since a caveat's end matters as much as its start.
 */
function labelled(label: string, sentences: readonly string[], columns: number): Span[][] {
  const line = new RegExp(`\\S.{0,${Math.max(20, columns - LABEL - 1)}}(?= |$)|\\S+`, 'g')
  return sentences
    .flatMap(sentence => sentence.match(line) ?? [])
    .map((text, i) => [span((i === 0 ? label : '').padEnd(LABEL), 'faint'), span(text)])
}

/** How old and how partial the view is. */
export function caveatLines({ caveats, listenMs }: Overview, columns: number): Span[][] {
  const advice =
    listenMs === null ? [] : [`To hear all peers, use --watch or --listen ${Math.ceil(listenMs / 1000) + 10}.`]
  return labelled('view', [...caveats, ...advice], columns)
}

/** The distributions, their outliers and the topology. */
export function overviewLines({ distributions, topology }: Overview, columns: number, unit: string): Span[][] {
  const rows = distributions.map(({ measure, count, quartiles, bins }) => {
    const [title, , format] = MEASURES[measure]
    return [measure === 'tokensPerSecond' ? `${unit}s/s` : title, count, ...quartiles.map(format), histogramText(bins)]
  })
  const table = tableWithin(columns, [' '.repeat(LABEL - 2), 'peers', ...QUARTILE_TITLES, 'min to max'], rows)
  const outliers = distributions.flatMap(({ measure, outliers: all }) => {
    const [, label, format] = MEASURES[measure]
    const named = all.map(({ name, value }) => ({ name: `${name} (${format(value)})` }))
    return labelled(label, [namesText(named, MOST_NAMED)], columns)
  })
  return [
    [],
    ...table.map((line, i) => [span(line, i === 0 ? 'faint' : 'plain')]),
    ...(outliers.length > 0 ? outliers : labelled('outliers', ['none found'], columns)),
    ...labelled('topology', [topology], columns),
    [],
  ]
}

/** The table of peers. Of many, it has the few whose records are read, and the first of those that stand out. */
export function notablePeers(state: SwarmState, columns: number): Span[][] {
  const { peers, overview, alerts } = state
  if (!overview || !areMany(peers.length)) return peerTable(state, columns)
  const recorded = peers.filter(({ known }) => known === 'events')
  const kinds = [
    recorded.length <= MOST_NAMED ? recorded : [],
    ...Map.groupBy(alerts, ({ kind }) => kind)
      .values()
      .map(same => same.map(({ peer }) => ({ id: peer }))),
    ...overview.distributions.map(({ outliers }) => outliers),
  ]
  const ids = new Set(kinds.flatMap(kind => kind.slice(0, MOST_NAMED).map(({ id }) => id)))
  // Over time, a small swarm can have had many members.
  const live = peers.filter(({ presence }) => presence === 'live')
  if (!areMany(live.length)) for (const { id } of live) ids.add(id)
  const shown = [...ids].flatMap(id => peers.find(peer => peer.id === id) ?? [])
  return [
    ...peerTable({ ...state, peers: shown }, columns),
    [span(`--json and the dashboard list all ${peers.length} peers`, 'faint')],
  ]
}
