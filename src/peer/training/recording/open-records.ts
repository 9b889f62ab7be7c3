import type { MurmurError } from '../../../core/errors.ts'
import { silentTelemetry, type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { onRenewalFailure } from '../../../core/files/lock-renewal.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { PeerId } from '../../../network/transport.ts'
import { AuditLog, type AuditLogComponents } from '../../../run/audit/audit-log.ts'
import type { RunPaths } from '../../../run/checkpoint/run-directory.ts'
import { EventLog } from '../../../run/records/event-log.ts'
import { type RecordSink, recorder } from '../../../run/records/recorder.ts'
import { logState } from './log-state.ts'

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
