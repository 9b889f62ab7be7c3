import { quantity } from '../../browser/format.ts'
import { isExpert, splitIndexOf } from '../../core/model/shard-layout.ts'
import type { PeerState, SwarmState } from '../../dashboard/api/state.ts'
import {
  departureWord,
  finalStepOf,
  isWaiting,
  knownStepOf,
  speedOf,
  swarmFigures,
} from '../../dashboard/page/figures.ts'
import { lateText, shareText } from '../../run/records/delivery-text.ts'
import { formatBytes, formatCount, formatDuration, formatLoss, formatMoment } from '../../tasks/format.ts'
import { fitFields, pad, renderLine, type Span, type Style, span } from './line.ts'
import { healthLine } from './peer-states.ts'
import { failures, type RenderOptions, withBar } from './render-peer.ts'

interface Column {
  title: string
  /** The width in columns. A negative one aligns to the right. */
  width: number
  style?: Style
  cell(peer: PeerState): string
}

/** Lays out a table of a swarm's peers, with as many columns, from the left, as fit. */
export function peerTable(state: SwarmState, columns: number): Span[][] {
  const { peers } = state
  if (peers.length === 0) return []
  let width = -2
  const table = tableColumns(state).filter(column => {
    width += Math.abs(column.width) + 2
    return width <= columns
  })
  const row = (cell: (column: Column) => Span): Span[] =>
    table.flatMap((column, i) => {
      const { text, style } = cell(column)
      return [...(i > 0 ? [span('  ')] : []), span(pad(text, column.width), style)]
    })
  return [
    row(({ title }) => span(title, 'faint')),
    ...peers.map(peer => row(column => span(column.cell(peer), styleOf(peer, column)))),
  ]
}

function styleOf({ presence }: PeerState, { title, style }: Column): Style | undefined {
  if (presence === 'live') return style
  return presence === 'lost' && title === 'state' ? 'bad' : 'faint'
}

/** Says what a peer is doing, such as "training", "lost at 12:51", "finished" or "left". */
function doing(peer: PeerState, now: number, finalStep: number): string {
  const { presence, state, missingSince } = peer
  if (presence === 'lost') return `lost at ${formatMoment(missingSince!, now)}`
  if (presence === 'left') return departureWord(peer, finalStep)
  return isWaiting(peer) ? 'waiting' : state
}

function tableColumns({ peers, time, totals }: SwarmState): Column[] {
  const name = Math.min(24, Math.max(4, ...peers.map(peer => peer.name.length)))
  const states = peers.map(peer => doing(peer, time, finalStepOf(totals)).length)
  const of = totals.totalSteps === null ? '' : `/${totals.totalSteps}`
  const known = (value: number | null, text: (value: number) => string) => (value === null ? '-' : text(value))
  const shards: Column = {
    title: 'shards',
    width: Math.min(20, Math.max(6, ...peers.map(peer => shardsText(peer.shards).length))),
    style: 'faint',
    cell: peer => shardsText(peer.shards),
  }
  const shardsFirst = hostDifferentShards(peers)
  return [
    { title: 'peer', width: name, style: 'strong', cell: peer => peer.name },
    { title: 'state', width: Math.max(8, ...states), cell: peer => doing(peer, time, finalStepOf(totals)) },
    ...(shardsFirst ? [shards] : []),
    {
      title: 'step',
      width: -Math.max(6, 2 * of.length - 1),
      cell: peer => known(knownStepOf(peer), step => `${step}${of}`),
    },
    { title: 'loss', width: -7, cell: ({ loss }) => known(loss, formatLoss) },
    ...deliveryColumns(peers),
    { title: `${totals.unit}s/s`, width: -8, cell: peer => known(speedOf(peer), formatCount) },
    { title: 'exchanges', width: -11, cell: ({ exchanges: { ok, tried } }) => (tried > 0 ? `${ok}/${tried}` : '-') },
    { title: 'valid.', width: -7, style: 'good', cell: ({ validationLoss }) => known(validationLoss, formatLoss) },
    { title: 'stale', width: -5, cell: ({ staleness }) => known(staleness, String) },
    {
      title: 'every',
      width: -5,
      cell: ({ exchangePeriod }) => known(exchangePeriod, steps => String(Number(steps.toPrecision(2)))),
    },
    {
      title: 'consensus',
      width: -9,
      cell: ({ consensusDistance }) => known(consensusDistance, quantity),
    },
    { title: 'sent', width: -8, cell: ({ bytesSent }) => (bytesSent > 0 ? formatBytes(bytesSent) : '-') },
    { title: 'memory', width: -8, cell: ({ memory }) => (memory ? formatBytes(memory.resident) : '-') },
    { title: 'backend', width: 12, style: 'faint', cell: ({ backend }) => backend ?? '-' },
    ...(shardsFirst ? [] : [shards]),
    { title: 'detail', width: 60, style: 'faint', cell: ({ detail, lastWarning }) => detail ?? lastWarning ?? '' },
  ]
}

function deliveryColumns(peers: readonly PeerState[]): Column[] {
  if (!peers.some(({ delivery }) => delivery)) return []
  return [
    {
      title: 'late by',
      width: -9,
      cell: ({ delivery }) => (delivery?.lateSteps === undefined ? '-' : lateText(delivery.lateSteps)),
    },
    { title: 'density', width: -7, cell: ({ delivery }) => (delivery ? shareText(delivery.density) : '-') },
  ]
}

/**
 * Whether the peers host different shards. Those whose shards are unknown, or known only from exchanges, do not count.
 */
function hostDifferentShards(peers: readonly PeerState[]): boolean {
  const told = peers.filter(({ shards, known }) => shards.length > 0 && known !== 'partners')
  return new Set(told.map(({ shards }) => shards.toSorted().join())).size > 1
}

/** The most experts of one peer that are named. More are only counted. */
const MOST_NAMED = 4

/** Names the hosted stage or slice, or the hosted experts, such as "expert-2,5". Otherwise it counts the shards. */
function shardsText(shards: readonly string[]): string {
  if (splitIndexOf(shards[0] ?? '') !== undefined) return shards[0]!
  const experts = shards.filter(isExpert)
  if (experts.length > MOST_NAMED) return `${experts.length} experts`
  if (experts.length > 0) return experts.join().replaceAll(',expert-', ',')
  return shards.length > 0 ? String(shards.length) : '-'
}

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
