import type { DataUnit } from '../../core/events/data-unit.ts'
import type { FinalMeanEvent, Recorded } from '../../core/events/telemetry.ts'
import { awaitedText, type Wait } from '../../core/events/wait.ts'
import { deliveryText } from '../../run/records/delivery-text.ts'
import { lengthFor, millisecondsLeft, type RunLength } from '../../run/records/run-length.ts'
import { stalenessQuantiles } from '../../run/records/staleness-counts.ts'
import { type PeerSummary, recentTokensPerSecond } from '../../run/records/summary.ts'
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatLoss,
  formatPercent,
  formatValidation,
  printable,
} from '../../tasks/format.ts'
import { measuredStalenessText } from '../../tasks/staleness-text.ts'
import { stateText, waitedTexts, waitingText } from './peer-states.ts'
import { callsText, copiesText, failures, privacyText, progressText } from './render-peer.ts'

/**
 * Formats one peer's progress as one line of text, for logs.
 * @param recentLoss the mean of the last losses, as the dashboard shows it
 */
export function renderPlain(state: PeerSummary, run: RunLength, unit: DataUnit = 'token', recentLoss?: number): string {
  const length = lengthFor(state, run)
  const { step, lastStep, validation, exchanges, copies, calls, membership, bytesSent } = state
  const left = millisecondsLeft(state, length)
  const rate = recentTokensPerSecond(state)
  const failed = failures(exchanges)?.map(({ text }) => text)
  const fields = [
    length.steps === undefined ? `step ${step}` : `step ${step}/${length.steps}`,
    length.tokens !== undefined && progressText(state, length, unit),
    lastStep && `loss ${formatLoss(recentLoss ?? lastStep.loss)}`,
    validation && Number.isFinite(validation.last.loss) && `validation ${formatLoss(validation.last.loss)}`,
    lastStep?.privacy && privacyText(lastStep.privacy),
    rate !== undefined && `${formatCount(rate)} ${unit}s/s`,
    membership.live > 1 && `${membership.live} live`,
    exchanges.tried > 0 && `exchanges ${exchanges.ok}/${exchanges.tried}${failed ? ` (${failed.join('')})` : ''}`,
    exchanges.ok > 0 && `staleness ${Object.values(stalenessQuantiles(state.staleness)).join('/')}`,
    copies && copiesText(copies),
    calls && callsText(calls),
    bytesSent > 0 && `sent ${formatBytes(bytesSent)}`,
    state.delivery && deliveryText(state.delivery),
    ...waitedTexts(state),
    waitingText(state),
    left !== undefined && left > 0 && `${formatDuration(left)} left`,
  ]
  return fields.filter(Boolean).join('  ')
}

/** Describes the final mean, such as "parameters set to the mean of 4 peers: validation 2.1440 -> 2.1400". */
export function finalMeanText({ peers, before, after }: FinalMeanEvent): string {
  const losses = before === null || after === null ? '' : `: validation ${formatLoss(before)} -> ${formatLoss(after)}`
  return `parameters set to the mean of ${peers} peers${losses}`
}

function percent(fraction: number | undefined): string | undefined {
  return fraction === undefined ? undefined : formatPercent(fraction)
}

/** Returns the log line of a notable event, or undefined for other events, which the regular lines sum up. */
export function renderMoment(event: Recorded, nameOf: (peer: string) => string, ofTokens = false): string | undefined {
  switch (event.type) {
    case 'state':
      if (event.state === 'lingering' && !event.detail) return 'finished training; waiting for the other sites'
      if ((event.state === 'stopping' || event.state === 'stopped') && !event.detail) return undefined
      return [printable([stateText(event.state), event.detail].filter(Boolean).join(': ')), percent(event.fraction)]
        .filter(Boolean)
        .join(', ')
    case 'membership':
      return `${printable(nameOf(event.peer))} ${event.change}, ${event.live} live`
    case 'evaluation':
      return printable(
        `step ${event.step}  validation ${formatValidation(Number.isFinite(event.loss) && formatLoss(event.loss), event.metrics, ofTokens)}`,
      )
    case 'warning':
      return printable(`warning: ${event.message}`)
    case 'trainer':
      return event.memory && printable(event.memory)
    case 'transfer':
      return event.content === 'parameters'
        ? printable(`${nameOf(event.partner)} fetched the model, ${formatBytes(event.bytes)}`)
        : undefined
    case 'order':
      return event.order === 'end' ? 'the organizer has ended the run' : 'leaving the run for good'
    case 'waiting':
      return event.wait && isWorthALine(event.wait) ? printable(`waiting for ${awaitedText(event.wait)}`) : undefined
    case 'incident':
      return event.kind === 'rollback' ? "went back to an earlier model, by the organizer's order" : undefined
    case 'pipeline':
      return measuredStalenessText(event)
    case 'final-mean':
    case 'account':
    case 'concerns':
    case 'delivery':
    case 'progress':
    case 'report':
    case 'result':
    case 'peer':
    case 'status':
    case 'memory':
    case 'cost':
    case 'checkpoint':
    case 'exchange':
    case 'copy':
    case 'feedback':
    case 'shard-copy':
    case 'calls':
    case 'answer':
    case 'step':
      return undefined
  }
}

/**
 * Whether a wait, which is recorded every ten seconds, is printed. A wait for a secure group always is. Of an averaging
 * round's wait for a slow site, only the second record of each minute is.
 */
const isWorthALine = ({ reason, limitMs, waitedMs }: Wait): boolean =>
  reason === 'secure-group' ||
  (reason === 'link' && waitedMs >= 10_000) ||
  (reason === 'behind' && limitMs !== undefined && Math.floor(waitedMs / 10_000) % 6 === 1)
