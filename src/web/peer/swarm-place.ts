import type { MurmurError } from '../../core/errors.ts'
import { systemClock } from '../../core/time/clock.ts'
import { RunAccess } from '../../network/access/run-access.ts'
import type { Transport } from '../../network/transport.ts'
import { type FoundRun, findRun } from '../../peer/connection/find-run.ts'
import { memberTransport } from '../../peer/connection/member-transport.ts'
import { fetchTokenizer } from '../../peer/transfer/fetch-tokenizer.ts'
import type { Invitation } from '../../run/access/invitation.ts'

/** A connection to the peers of a run. */
export interface SwarmPlace extends FoundRun {
  transport: Transport
  /** Content of the run's tokenizer.json, if it has one. */
  tokenizer: Uint8Array | undefined
  /** Fires with the reason when the run excludes this peer. */
  excluded: AbortSignal
}

/**
 * Reaches the swarm of an invitation. Pages cannot be dialled: others reach them through the peer that served the page.
 * @param identity see `claimIdentity`
 * @throws MurmurError see `findRun` and `fetchTokenizer`
 */
export async function reachSwarm(
  invitation: Invitation,
  identity: string | undefined,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<SwarmPlace> {
  const exclusion = new AbortController()
  const onExcluded = (error: MurmurError) => exclusion.abort(error)
  const access = new RunAccess({ clock: systemClock }, { onExcluded })
  const network = { identityPath: identity, listen: [], bootstrap: [invitation.address], relay: { client: true } }
  const transport = await memberTransport(access, () => invitation.ticket, network, resources)
  const found = await findRun(transport, invitation, signal)
  const components = { transport, clock: systemClock }
  const tokenizer = await fetchTokenizer(components, found.specification, [found.introducer], signal)
  return { transport, excluded: exclusion.signal, tokenizer, ...found }
}
