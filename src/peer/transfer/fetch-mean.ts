import { MurmurError, messageOf } from '../../core/errors.ts'
import { SLOWEST_LINK } from '../../core/mesh/slowest-link.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { blend } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { type FetchedState, fetchState } from './fetch-state.ts'
import type { TransferLink } from './file-protocol.ts'
import type { SourceFailure } from './sources.ts'

/** The mean of the parameters of some peers of a running swarm. */
export interface SwarmMean extends Pick<FetchedState, 'step' | 'tokens' | 'counts'> {
  parameters: Float32Array<SharedArrayBuffer>
  /** The peers whose parameters are in the mean. */
  peers: readonly PeerId[]
  /** The peers that did not send their parameters, and why. */
  failures: FetchedState['failures']
}

/** The milliseconds that one peer gets, beside the time of the transfer. */
const PEER_MS = 60_000

/**
 * Returns the mean of the parameters of some peers, fetched one after the other while they train. The hash of every
 * shard is verified.
 * @param layout a layout whose `shards` are those to fetch
 * @throws MurmurError `STATE_UNAVAILABLE` if none of them sent its parameters; the signal's reason
 */
export async function fetchMean(
  components: TransferLink,
  { run, layout, peers }: { run: string; layout: ParameterLayout; peers: readonly PeerId[] },
  signal: AbortSignal,
): Promise<SwarmMean> {
  const { clock } = components
  const ms = PEER_MS + (4 * layout.length) / SLOWEST_LINK
  const mean = sharedFloats(layout.length)
  const own = sharedFloats(layout.length)
  const taken = [] as PeerId[]
  const failures = [] as SourceFailure[]
  let furthest: Pick<FetchedState, 'step' | 'tokens' | 'counts'> = { step: 0, tokens: 0, counts: {} }
  for (const peer of peers) {
    const candidates = () => [peer]
    try {
      const fetched = await withDeadline(clock, ms, `fetching the parameters of ${peer}`, signal, inner =>
        fetchState({ ...components, candidates, layout, run }, own, inner),
      )
      taken.push(peer)
      blend(mean, 1 - 1 / taken.length, own, 1 / taken.length)
      if (fetched.step >= furthest.step) furthest = fetched
    } catch (error) {
      signal.throwIfAborted()
      failures.push({ peer, reason: messageOf(error) })
    }
  }
  if (taken.length > 0) return { ...furthest, parameters: mean, peers: taken, failures }
  const reasons = failures.map(({ reason }) => reason).join('; ') || 'no live peer has them'
  throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: `No peer sent its parameters: ${reasons}` })
}
