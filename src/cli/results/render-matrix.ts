import type { SwarmState } from '../../dashboard/api/state.ts'
import { formatCount } from '../../tasks/format.ts'
import { pad, type Span, span } from '../terminal/line.ts'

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
