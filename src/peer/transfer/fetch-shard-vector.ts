import type { LogCounts } from '../../core/events/log-counts.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { fetchState } from './fetch-state.ts'
import { downloadProgress, transferTimeout } from './state-protocol.ts'

/**
 * Fetches some shards, such as one stage, slice or expert, from any of these peers into a new vector.
 * @throws MurmurError `STATE_UNAVAILABLE`, `TIMED_OUT`; the signal's reason
 */
export async function fetchShardVector(
  { run, ...link }: { transport: Transport; clock: Clock; run: string },
  layout: ParameterLayout,
  peers: readonly PeerId[],
  signal: AbortSignal,
): Promise<{ parameters: Float32Array; steps: number; logs: LogCounts | undefined }> {
  const parameters = sharedFloats(layout.length)
  const what = `fetching ${layout.shards[0]!.name}`
  const { transport, progress } = downloadProgress(link)
  const { step, version } = await withDeadline(progress, transferTimeout(layout.length), what, signal, inner =>
    fetchState({ transport, clock: link.clock, run, layout, candidates: () => peers }, parameters, inner),
  )
  return { parameters, steps: step, logs: version }
}
