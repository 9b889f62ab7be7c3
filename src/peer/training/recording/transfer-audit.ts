import type { Telemetry, TelemetryEvent } from '../../../core/events/telemetry.ts'
import { systemClock as clock } from '../../../core/time/clock.ts'
import { Semaphore } from '../../../core/time/semaphore.ts'
import type { Transport } from '../../../network/transport.ts'
import { AuditLog } from '../../../run/audit/audit-log.ts'
import { type RunPaths, readRunSpecification } from '../../../run/checkpoint/run-directory.ts'
import { runId } from '../../../run/specification/run-id.ts'
import { rulesOf } from '../../member/rules.ts'
import { withTransferEvents } from './transfers.ts'

/**
 * Records who fetches a finished round's model from this site. The audit log is a chain, so it can have only one writer: while the site's
 * peer runs, transfers go to that peer's records. At other times each becomes a short session of the directory's run.
 * Dispose of it after the transport, whose stop may break a transfer off.
 */
export class TransferAudit implements AsyncDisposable {
  readonly #paths: RunPaths
  readonly #warn: (error: Error) => void
  readonly #writing = new Semaphore(1)
  #peer: Telemetry | undefined

  constructor(paths: RunPaths, warn: (error: Error) => void) {
    this.#paths = paths
    this.#warn = warn
  }

  watch(transport: Transport): Transport {
    const record = (event: TelemetryEvent): void => {
      const write = async (): Promise<void> => (this.#peer ? this.#peer.record(event) : this.#append(transport, event))
      this.#writing.run(write).catch(this.#warn)
    }
    return withTransferEvents(transport, { record })
  }

  /** Opens a peer's records, which get the transfers until `resources` are disposed of. */
  async handOver(
    open: (records: AsyncDisposableStack) => Promise<Telemetry>,
    resources: AsyncDisposableStack,
  ): Promise<Telemetry> {
    const records = new AsyncDisposableStack()
    resources.defer(() =>
      this.#writing.run(async () => {
        this.#peer = undefined
        await records.disposeAsync()
      }),
    )
    return await this.#writing.run(async () => {
      this.#peer = await open(records)
      return this.#peer
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writing.run(async () => {})
  }

  async #append({ id, signatures }: Transport, event: TelemetryEvent): Promise<void> {
    const specification = (await readRunSpecification(this.#paths))!
    const protection = () => ({ masked: rulesOf(specification).isMasked, privacy: null })
    const log = new AuditLog(
      { clock, sign: signatures?.sign, protection, warn: this.#warn },
      { path: this.#paths.audit, peer: id, run: runId(specification) },
    )
    log.write({ ...event, time: clock.date(), by: id })
    await log.start()
    await log.close()
  }
}
