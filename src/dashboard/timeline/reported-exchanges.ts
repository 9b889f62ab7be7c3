import { ALL_PEERS, type ExchangeEvent, type Recorded } from '../../core/events/telemetry.ts'
import { isOutcome } from '../../run/records/event-schema.ts'
import type { Observation } from './observation.ts'

/** Longest duration and age that a heartbeat (untrusted input) may claim, milliseconds: a day. Times stay valid dates. */
export const LONGEST_MS = 86_400_000

/**
 * The exchanges that an observation reports: a recorded one, or those that a heartbeat names. Pure.
 */
export function reportedExchanges(observation: Observation): Recorded<ExchangeEvent>[] {
  if (observation.type === 'exchange') return observation.partner ? [observation] : []
  if (observation.type !== 'heartbeat') return []
  const { by, time, status } = observation
  return (status.exchanges ?? []).flatMap(({ outcome, ago, ms, distance, ...reported }) => {
    if (!isOutcome(outcome)) return []
    return {
      ...reported,
      type: 'exchange' as const,
      role: 'initiator' as const,
      outcome,
      weight: 1,
      distance: distance ?? Number.NaN,
      ms: Math.min(ms, LONGEST_MS),
      time: time - Math.min(ago, LONGEST_MS),
      by,
    }
  })
}

/** Returns the exchanges between two peers that an observation reports. Pure. */
export function pairExchanges(observation: Observation): Recorded<ExchangeEvent>[] {
  return reportedExchanges(observation).filter(({ partner, by }) => partner !== ALL_PEERS && partner !== by)
}
