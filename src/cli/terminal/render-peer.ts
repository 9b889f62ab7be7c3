import type { DataUnit } from '../../core/events/data-unit.ts'
import type { ExchangeCounts } from '../../core/events/exchange-counts.ts'
import type { StepEvent } from '../../core/events/telemetry.ts'
import type { SwarmState } from '../../dashboard/api/state.ts'
import { deliveryText, shareText } from '../../run/records/delivery-text.ts'
import { lengthFor, millisecondsLeft, type RunLength, shareDone } from '../../run/records/run-length.ts'
import { stalenessQuantiles } from '../../run/records/staleness-counts.ts'
import { type PeerSummary, recentTokensPerSecond, trainingShare } from '../../run/records/summary.ts'
import { formatBytes, formatCount, formatDuration, formatLoss, formatPercent } from '../../tasks/format.ts'
import { bar, sparkline } from './chart.ts'
import { fitFields, type Paint, renderLine, type Span, span, spansWidth } from './line.ts'
import { healthLine, stateText, waitedTexts, waitingText } from './peer-states.ts'

export interface RenderOptions {
  /** The size of the terminal, which nothing rendered exceeds. */
  columns: number
  rows: number
  paint: Paint
}

const LABEL = 10

/** Renders one peer for a terminal, the most important line first. @param swarm the swarm as this peer sees it */
export function renderPeer(
  state: PeerSummary & { memoryPlan?: string | undefined },
  swarm: SwarmState,
  { columns, rows, paint }: RenderOptions,
): string[] {
  const { health, time, totals } = swarm
  const lines = [
    health.level === 'waiting' ? undefined : healthLine(health, time), // the next line describes it better
    progressLine(
      state,
      { steps: totals.totalSteps ?? undefined, tokens: totals.totalTokens ?? undefined },
      totals.unit,
      columns,
    ),
    lossLine(state, swarm, columns),
    privacyLine(state, columns),
    speedLine(state, totals.unit, columns),
    exchangeLine(state, columns),
    copyLine(state, columns),
    shardLine(state, columns),
    trafficLine(state, columns),
    deliveryLine(state, swarm, columns),
    warningLine(state, columns),
    state.memoryPlan ? [label('memory'), span(state.memoryPlan)] : undefined,
  ]
  return lines
    .filter(line => line !== undefined)
    .slice(0, Math.max(1, rows - 1)) // leaves the last row to the cursor
    .map(line => renderLine(line, columns, paint))
}

function label(text: string): Span {
  return span(text.padEnd(LABEL), 'faint')
}

function progressLine(state: PeerSummary, length: RunLength, unit: DataUnit, columns: number): Span[] {
  const { step } = state
  const head = span(stateText(state.state).padEnd(LABEL), 'strong')
  const note = waitingText(state) ?? state.detail
  const detail = note ? [span(note, 'faint')] : undefined
  if (state.fraction !== undefined) return withBar(head, state.fraction, columns, [detail])
  const done = shareDone(state, length)
  if (done === undefined) {
    return fitFields([head], [step > 0 ? [span(`step ${step}`)] : undefined, detail], columns)
  }
  const left = millisecondsLeft(state, length)
  return withBar(head, done, columns, [
    [span(progressText(state, lengthFor(state, length), unit))],
    left !== undefined && state.state === 'training' ? [span(`${formatDuration(left)} left`)] : undefined,
    detail,
  ])
}

/** Formats the progress, such as "40/600 steps" or "swarm: 61% of 20.0M tokens". */
export function progressText(state: PeerSummary, length: RunLength, unit: DataUnit): string {
  if (length.tokens === undefined && length.steps === undefined) return `${state.step} steps`
  if (length.tokens === undefined) return `${state.step}/${length.steps} steps`
  return `swarm: ${Math.floor(100 * (shareDone(state, length) ?? 0))}% of ${formatCount(length.tokens)} ${unit}s`
}

/** Lays out a head, a progress bar in the remaining width, and fields. */
export function withBar(
  head: Span,
  fraction: number,
  columns: number,
  fields: readonly (readonly Span[] | undefined)[],
): Span[] {
  const text = fitFields([], fields, columns - spansWidth([head]))
  const room = Math.min(40, columns - spansWidth([head]) - spansWidth(text) - 2)
  return [head, ...(room >= 6 ? [...bar(fraction, room), span('  ')] : []), ...text]
}

function lossLine(state: PeerSummary, { peers }: SwarmState, columns: number): Span[] | undefined {
  const { lastStep, validation } = state
  if (!lastStep && !validation) return undefined
  const fields: Span[][] = []
  const recent = peers.find(({ id }) => id === state.peer)?.loss
  if (lastStep) fields.push([span(formatLoss(recent ?? lastStep.loss), 'strong')])
  if (validation && Number.isFinite(validation.last.loss)) {
    fields.push([span('validation ', 'faint'), span(formatLoss(validation.last.loss), 'good')])
    const first = formatLoss(validation.first.loss)
    if (validation.first !== validation.last) fields.push([span(`from ${first}`, 'faint')])
  }
  const line = fitFields([label('loss')], fields, columns)
  const room = Math.min(24, columns - spansWidth(line) - 2)
  return room >= 4 ? [...line, span('  '), span(sparkline(state.lossCurve.means, room), 'accent')] : line
}

function privacyLine({ lastStep }: PeerSummary, columns: number): Span[] | undefined {
  return lastStep?.privacy && fitFields([label('privacy')], [[span(privacyText(lastStep.privacy))]], columns)
}

/** Formats the spent privacy budget, such as "epsilon 3.21 of 8 spent". */
export function privacyText({ spent, of }: NonNullable<StepEvent['privacy']>): string {
  return `epsilon ${spent.toFixed(2)} of ${of} spent`
}

function speedLine(state: PeerSummary, unit: DataUnit, columns: number): Span[] | undefined {
  const rate = recentTokensPerSecond(state)
  const share = trainingShare(state)
  if (rate === undefined) return undefined
  return fitFields(
    [label('speed')],
    [
      [span(`${formatCount(rate)} ${unit}s/s`)],
      share === undefined ? undefined : [span(`${formatPercent(share)} in training steps`, 'faint')],
      ...waitedTexts(state).map(text => [span(text, 'faint')]),
      [span(`${formatCount(state.tokens)} ${unit}s`, 'faint')],
    ],
    columns,
  )
}

function exchangeLine(state: PeerSummary, columns: number): Span[] | undefined {
  const { exchanges, membership } = state
  if (membership.live <= 1 && exchanges.tried === 0) return undefined
  const peers = [span(`${membership.live} live`)]
  if (exchanges.tried === 0) return fitFields([label('peers')], [peers], columns)
  const { p50, p95, max } = stalenessQuantiles(state.staleness)
  return fitFields(
    [label('peers')],
    [
      peers,
      [span(`${exchanges.ok}/${exchanges.tried} exchanges`)],
      failures(exchanges),
      [span(`staleness ${p50}/${p95}/${max}`, 'faint')],
    ],
    columns,
  )
}

function copyLine({ copies }: PeerSummary, columns: number): Span[] | undefined {
  return copies && fitFields([label('experts')], [[span(copiesText(copies))]], columns)
}

/** Describes the copies of other peers' experts, such as "12 copies, refreshed after 100 steps, 1 failed". */
export function copiesText({ renewed, failed, age }: NonNullable<PeerSummary['copies']>): string {
  return `${renewed} copies, refreshed after ${age} steps${failed > 0 ? `, ${failed} failed` : ''}`
}

function shardLine({ shards, calls }: PeerSummary, columns: number): Span[] | undefined {
  return calls && fitFields([label('hosts')], [[span(shards[0] ?? '')], [span(callsText(calls))]], columns)
}

/**
 * Describes the calls between stages or slices, such as "320 calls of 41 ms, 1 failed, 320 answered", or "320 answered"
 * for a peer that calls nobody.
 */
export function callsText({ ok, failed, ms, served }: NonNullable<PeerSummary['calls']>): string {
  const fields = [
    ok > 0 && `${ok} calls of ${Math.round(ms)} ms`,
    failed > 0 && `${failed} failed`,
    (served > 0 || ok + failed === 0) && `${served} answered`,
  ]
  return fields.filter(Boolean).join(', ')
}

/** Lists why exchanges failed, the most frequent reason first, such as "3 busy, 1 timed-out". */
export function failures({ failed }: ExchangeCounts): Span[] | undefined {
  const reasons = Object.entries(failed).toSorted((a, b) => b[1] - a[1])
  if (reasons.length === 0) return undefined
  return [span(reasons.map(([reason, n]) => `${n} ${reason}`).join(', '), 'bad')]
}

function trafficLine(state: PeerSummary, columns: number): Span[] | undefined {
  const { bytesSent, bytesReceived } = state
  if (bytesSent + bytesReceived === 0) return undefined
  return fitFields(
    [label('traffic')],
    [[span(`${formatBytes(bytesSent)} sent`)], [span(`${formatBytes(bytesReceived)} received`)]],
    columns,
  )
}

function deliveryLine({ peer }: PeerSummary, { peers }: SwarmState, columns: number): Span[] | undefined {
  const delivery = peers.find(({ id }) => id === peer)?.delivery
  if (!delivery) return undefined
  const { density, limitText, isLow } = delivery
  return fitFields(
    [label('updates')],
    [
      [span(deliveryText(delivery), isLow ? 'bad' : undefined)],
      [span(`density ${shareText(density)}`)],
      limitText ? [span(`size limited by ${limitText}`)] : undefined,
    ],
    columns,
  )
}

function warningLine(state: PeerSummary, columns: number): Span[] | undefined {
  const { last, total } = state.warnings
  if (!last) return undefined
  return fitFields([label(total > 1 ? `${total} warn.` : 'warning')], [[span(last.message, 'bad')]], columns)
}
