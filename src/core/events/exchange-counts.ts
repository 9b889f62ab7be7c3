import { sum } from 'd3-array'
import type { ExchangeFailure, ExchangeOutcome } from './telemetry.ts'

/** Exchanges by outcome: tried = ok + sum of failed. */
export interface ExchangeCounts {
  readonly tried: number
  readonly ok: number
  readonly failed: Readonly<Partial<Record<ExchangeFailure, number>>>
}

export const noExchanges: ExchangeCounts = { tried: 0, ok: 0, failed: {} }

/** Returns new counts that include `times` more exchanges with this outcome. */
export function addOutcome({ tried, ok, failed }: ExchangeCounts, outcome: ExchangeOutcome, times = 1): ExchangeCounts {
  if (outcome === 'ok') return { tried: tried + times, ok: ok + times, failed }
  return { tried: tried + times, ok, failed: { ...failed, [outcome]: (failed[outcome] ?? 0) + times } }
}

export function sumExchanges(counts: readonly ExchangeCounts[]): ExchangeCounts {
  const failed: Partial<Record<ExchangeFailure, number>> = {}
  for (const count of counts) {
    for (const [reason, times] of Object.entries(count.failed) as [ExchangeFailure, number][]) {
      failed[reason] = (failed[reason] ?? 0) + times
    }
  }
  return { tried: sum(counts, ({ tried }) => tried), ok: sum(counts, ({ ok }) => ok), failed }
}
