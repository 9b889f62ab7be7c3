import type { Clock } from '../../core/time/clock.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import { ProtocolBytes } from '../../network/protocol-bytes.ts'
import type { Transport } from '../../network/transport.ts'

/**
 * Prepares a deadline for a download that may take several streams.
 * @returns the transport to download with, and a clock that counts only the time in which its streams receive nothing
 */
export function downloadProgress(link: { transport: Transport; clock: Clock }): {
  transport: Transport
  progress: Pick<Clock, 'sleep'>
} {
  const bytes = new ProtocolBytes()
  const received = (): number =>
    bytes
      .totals()
      .values()
      .reduce((sum, each) => sum + each.bytesReceived, 0)
  return { transport: bytes.watch(link.transport), progress: progressClock(link.clock, received) }
}
