import type { CallsEvent, Recorded } from '../../core/events/telemetry.ts'
import type { Observation } from './observation.ts'
import { LONGEST_MS } from './reported-exchanges.ts'

/** The calls of a next stage that an observation reports: recorded ones, or those that a heartbeat names. Pure. */
export function reportedCalls(observation: Observation): Recorded<CallsEvent>[] {
  if (observation.type === 'calls') return observation.partner === observation.by ? [] : [observation]
  if (observation.type !== 'heartbeat') return []
  const { by, time, status } = observation
  return (status.calls ?? [])
    .filter(({ partner }) => partner !== by)
    .map(({ ago, ok, ms, ...calls }) => ({
      ...calls,
      type: 'calls',
      role: 'initiator',
      ms: Array<number>(ok).fill(Math.min(ms, LONGEST_MS)),
      time: time - Math.min(ago, LONGEST_MS),
      by,
    }))
}
