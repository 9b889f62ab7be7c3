import { formatPercent } from '../format.ts'
import { pairs } from '../table.ts'
import type { ResourceTrend } from './resource-trend.ts'

/** Result of `murmur chaos`: the last `--json` object. */
export interface ChaosOutcome {
  /** The number of peers in the swarm at any time. */
  peers: number
  /** Faults that happened. */
  events: number
  /** Peers that a new one has replaced. */
  replaced: number
  /** Share of the faults that hit nobody but their target, which recovered. */
  survived: number
  /**
   * The averaged model's validation loss divided by the undisturbed run's at equal tokens, minus 1. Absent without such
   * a run.
   */
  lossGap?: number
  /** Useful tokens for the same processor time, relative to the undisturbed run. Absent without such a run. */
  goodput?: number
  /** The time from the end of a fault until its peer trained again, or, if its links had failed, averaged again. */
  recoverSeconds: { p50: number; p95: number }
  /** Failed exchanges by reason, counted by those who began them. */
  exchangesLost: Record<string, number>
  /** Connections that a peer lost after its clock was right again, and that no other fault explains. */
  disconnectionsAfterClockJumps: number
}

const OF_UNDISTURBED = "of the undisturbed run's tokens for the same processor time"

export function outcomeText(outcome: ChaosOutcome, resources?: ResourceTrend): string {
  const { peers, events, replaced, survived, lossGap, goodput, recoverSeconds, exchangesLost } = outcome
  const lost = Object.entries(exchangesLost).map(([reason, count]) => `${count} ${reason}`)
  return pairs([
    ['survived', `${formatPercent(survived)} of ${events} faults on ${peers} peers, ${replaced} of them replaced`],
    ['loss', lossGap === undefined ? undefined : `${signed(lossGap)} relative to the undisturbed run at equal tokens`],
    ['goodput', goodput === undefined ? undefined : `${formatPercent(goodput)} ${OF_UNDISTURBED}`],
    ['recovery', `${recoverSeconds.p50.toFixed(1)} s median, ${recoverSeconds.p95.toFixed(1)} s for 95%`],
    ['lost exchanges', lost.join(', ') || 'none'],
    ['after clock jumps', `${outcome.disconnectionsAfterClockJumps} connections lost`],
    ['each process', resources && resourcesText(resources)],
  ]).join('\n')
}

function resourcesText({ minutes, memory, heap, handles, connections }: ResourceTrend): string {
  const megabytes = [memory, heap]
    .map(({ value, perHour }) => `${Math.round(value / 1e6)} MB (${signedCount(perHour / 1e6)} an hour)`)
    .join(' resident, ')
  const others = `${handles.value} handles (${signedCount(handles.perHour)}), ${connections.value} connections (${signedCount(connections.perHour)})`
  return `${megabytes} heap, ${others}, over ${Math.round(minutes)} minutes`
}

const signedCount = (value: number) => `${value < 0 ? '' : '+'}${value.toFixed(1)}`

const signed = (share: number) => `${share < 0 ? '' : '+'}${(100 * share).toFixed(2)}%`
