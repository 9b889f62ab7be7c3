import { debug } from '../../../core/debug-log.ts'
import type { MurmurError } from '../../../core/errors.ts'
import { silentTelemetry, type Telemetry, type TelemetryEvent, warn } from '../../../core/events/telemetry.ts'
import { onRenewalFailure } from '../../../core/files/lock-renewal.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { PeerId } from '../../../network/transport.ts'
import { AuditLog, type AuditLogComponents } from '../../../run/audit/audit-log.ts'
import type { RunPaths } from '../../../run/checkpoint/run-directory.ts'
import { EventLog } from '../../../run/records/event-log.ts'
import { type RecordSink, recorder } from '../../../run/records/recorder.ts'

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

export interface RecordAuthor extends Pick<AuditLogComponents, 'sign' | 'protection'> {
  paths: RunPaths
  peer: PeerId
  /** The run's id. */
  run: string
}

/** Records what a peer does, in its run directory and for the other sinks, until `resources` are disposed of. */
export async function openRecords(
  { paths, peer, run, sign, protection }: RecordAuthor,
  sinks: readonly RecordSink[],
  resources: AsyncDisposableStack,
): Promise<Telemetry> {
  let telemetry: Telemetry = silentTelemetry
  const lost = (error: MurmurError) => warn(telemetry, 'events-lost', error)
  const log = new EventLog({ clock: systemClock, warn: lost }, { path: paths.events })
  await log.start()
  resources.defer(() => log.close())
  const audit = new AuditLog(
    { clock: systemClock, sign, protection, warn: error => warn(telemetry, 'audit-delayed', error) },
    { path: paths.audit, peer, run },
  )
  await audit.start()
  resources.defer(() => audit.close())
  telemetry = recorder({ clock: systemClock, sinks: [log, audit, { write: logState }, ...sinks] }, peer)
  resources.defer(
    onRenewalFailure(paths.lock, code =>
      warn(
        telemetry,
        'lock-unrenewed',
        `Could not renew ${paths.lock} (${code}), so a process on another host may take this directory over`,
      ),
    ),
  )
  return telemetry
}
