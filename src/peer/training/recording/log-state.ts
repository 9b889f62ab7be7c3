import { debug } from '../../../core/debug-log.ts'
import type { TelemetryEvent } from '../../../core/events/telemetry.ts'

/** Writes a change of state to the debug log. */
export function logState(event: TelemetryEvent): void {
  const fields = debug.state && fieldsOf(event)
  if (fields) debug.state?.('%s %s', event.type, JSON.stringify(fields))
}

/** Returns the fields of an event that may be logged. The others hold names, paths, messages or losses. */
function fieldsOf(event: TelemetryEvent): object | undefined {
  switch (event.type) {
    case 'state':
      return { state: event.state, fraction: event.fraction }
    case 'membership':
      return { change: event.change, peer: event.peer, live: event.live }
    case 'status':
      return { peer: event.peer, state: event.state, step: event.step }
    case 'waiting': {
      if (!event.wait) return { isOver: true }
      const { reason, sites, more, limitMs } = event.wait
      return { reason, sites: sites.map(({ peer }) => peer), more, limitMs }
    }
    case 'progress':
      return { done: event.done, slowest: event.slowest?.peer }
    case 'exchange':
    case 'copy':
    case 'feedback':
    case 'answer':
      return event.outcome === 'ok' ? undefined : { partner: event.partner, outcome: event.outcome }
    case 'warning':
      return { reason: event.reason }
    case 'incident':
      return { kind: event.kind, step: event.step }
    case 'order':
      return { order: event.order }
    case 'checkpoint':
    case 'evaluation':
      return { step: event.step }
    case 'final-mean':
      return { peers: event.peers }
    case 'result':
      return { sharedWith: event.sharedWith.length, notSharedWith: event.notSharedWith.length }
    default:
      return undefined
  }
}
