import type { SwarmState } from '../../dashboard/api/state.ts'
import { swarmFigures } from '../../dashboard/page/figures.ts'
import { formatBytes, formatCount, formatDuration, formatLoss } from '../../tasks/format.ts'
import { fitFields, renderLine, type Span, span } from './line.ts'
import { healthLine } from './peer-states.ts'
import { peerTable } from './peer-table.ts'
import { failures, type RenderOptions, withBar } from './render-peer.ts'

/** Renders several peers for a terminal: the verdict on their health, a summary, and as many peers' rows as fit. */
export function renderSwarm(state: SwarmState, { columns, rows, paint }: RenderOptions): string[] {
  const summary = [healthLine(state.health, state.time), progressLine(state, columns), totalsLine(state, columns)]
  const [titles, ...peers] = peerTable(state, columns)
  const room = Math.max(0, rows - 1 - summary.length - 1)
  const shown = peers.length <= room ? peers : peers.slice(0, Math.max(0, room - 1))
  const hidden = peers.length - shown.length
  const lines = [
    ...summary,
    ...(titles ? [titles] : []),
    ...shown,
    ...(hidden > 0 ? [[span(`… and ${hidden} more peers`, 'faint')]] : []),
  ]
  return lines.slice(0, Math.max(1, rows - 1)).map(line => renderLine(line, columns, paint).trimEnd())
}

/** Formats the progress of several peers as one line of text, for logs. */
export function renderSwarmLine({ totals }: SwarmState): string {
  const { done, live, loss, validationLoss, exchanges, bytesSent, millisecondsLeft: left } = totals
  const failed = failures(exchanges)?.map(({ text }) => text)
  return [
    done === null ? `step ${totals.step}` : `${Math.floor(done * 100)}%`,
    live > 0 && `${live} live`,
    loss !== null && `loss ${formatLoss(loss)}`,
    validationLoss !== null && `validation ${formatLoss(validationLoss)}`,
    exchanges.tried > 0 && `exchanges ${exchanges.ok}/${exchanges.tried}${failed ? ` (${failed.join('')})` : ''}`,
    bytesSent > 0 && `sent ${formatBytes(bytesSent)}`,
    left !== null && left > 0 && `${formatDuration(left)} left`,
  ]
    .filter(Boolean)
    .join('  ')
}

function progressLine({ peers, totals }: SwarmState, columns: number): Span[] {
  const { done, totalTokens, millisecondsLeft: left } = totals
  const live = peers.filter(({ presence }) => presence === 'live')
  const head = span(`${live.length} of ${peers.length} peers live  `, 'strong')
  if (done === null) return [head]
  return withBar(head, done, columns, [
    [
      span(
        `${Math.floor(done * 100)}%${totalTokens === null ? '' : ` of ${formatCount(totalTokens)} ${totals.unit}s`}`,
      ),
    ],
    left !== null && left > 0 ? [span(`${formatDuration(left)} left`)] : undefined,
  ])
}

function totalsLine({ totals }: SwarmState, columns: number): Span[] {
  const { exchanges, staleness, validationLoss } = totals
  const speed = swarmFigures(totals).tokensPerSecond
  return fitFields(
    [],
    [
      speed && [span(`${speed.value} ${speed.title}`)],
      validationLoss === null ? undefined : [span('validation ', 'faint'), span(formatLoss(validationLoss), 'good')],
      [span(`${exchanges.ok}/${exchanges.tried} exchanges`)],
      failures(exchanges),
      [span(`${formatBytes(totals.bytesSent)} sent`)],
      [span(`staleness ${staleness.p50}/${staleness.p95}/${staleness.max}`, 'faint')],
    ],
    columns,
  )
}
