import * as z from 'zod'
import { discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import { settledDeadline } from '../../core/time/deadline.ts'
import { filling, hashLong, type LongVector, release } from '../../core/vectors/long-vector.ts'
import { type ParameterHost, scratchOf } from '../../core/vectors/parameters.ts'
import type { PeerId } from '../../network/transport.ts'
import { MOST_SITES, reportSchema } from '../../run/records/report-schema.ts'
import { type FetchedState, fetchState } from './fetch-state.ts'
import { fetchFile, serveFile, type TransferLink } from './file-protocol.ts'
import { downloadProgress, transferTimeout } from './state-protocol.ts'

// Sites and keepers (`join --no-train`) ask each other for a small JSON file. The parameters travel as they do to a joiner.

const heldResult = z.object({
  /** The run's report, which is present once the peer holds a final model. */
  report: reportSchema.optional(),
  /** The sites that need not wait for the keeper any longer. Only a keeper sends this. */
  heard: z.array(z.string().max(128)).max(MOST_SITES).optional(),
  /** Whether the keeper is fetching or storing a model. Only a keeper sends this. */
  isBusy: z.boolean().optional(),
})

type HeldResult = z.output<typeof heldResult>

export function serveJson(link: TransferLink, file: 'result', content: () => HeldResult): Promise<void>
export function serveJson(link: TransferLink, file: 'layout', content: () => ParameterLayout): Promise<void>
export function serveJson(link: TransferLink, file: 'result' | 'layout', content: () => object): Promise<void> {
  return serveFile(link, file, () => new TextEncoder().encode(JSON.stringify(content())))
}

/** Asks a peer for its result, which is empty if it gives no valid answer. */
export async function askResult(link: TransferLink, peer: PeerId, signal: AbortSignal): Promise<HeldResult> {
  try {
    return heldResult.parse(JSON.parse(new TextDecoder().decode(await fetchFile(link, peer, 'result', signal))))
  } catch (error) {
    discard('asking for a result')(error)
    return {}
  }
}

/**
 * Fetches a peer's parameters into a new vector, which the caller must release. `model` is the hash that they must
 * have.
 * @throws MurmurError `STATE_UNAVAILABLE`, `TIMED_OUT`
 */
export async function fetchParameters(
  components: TransferLink & Pick<ParameterHost, 'scratch'> & { layout: ParameterLayout; run: string },
  { peer, model }: { peer: PeerId; model?: string | undefined },
  signal: AbortSignal,
): Promise<FetchedState & { parameters: LongVector }> {
  const { clock, layout } = components
  const parameters = scratchOf(components, layout.length)
  const { transport, progress } = downloadProgress(components)
  const fetched = await filling(
    parameters,
    settledDeadline(progress, transferTimeout(layout.length), 'fetching the model', signal, inner =>
      fetchState({ ...components, transport, candidates: () => [peer] }, parameters, inner),
    ),
  )
  if (model === undefined || (await hashLong(parameters, clock)) === model) return { ...fetched, parameters }
  release(parameters)
  throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: `Peer ${peer} sent another model than its report names` })
}
