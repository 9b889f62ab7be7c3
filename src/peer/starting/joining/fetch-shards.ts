import { MurmurError } from '../../../core/errors.ts'
import { systemClock } from '../../../core/time/clock.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import { StatusObserver } from '../../../network/membership/status-observer.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import type { Invitation } from '../../../run/access/invitation.ts'
import type { WantedShards } from '../../../run/checkpoint/complete-model.ts'
import { findRun } from '../../connection/find-run.ts'
import { fetchState } from '../../transfer/fetch-state.ts'
import { downloadProgress, transferTimeout } from '../../transfer/state-protocol.ts'

type Connect = (invitation: Invitation) => Promise<Transport>

/** The seconds in which to find hosts, beside the time of the transfer. */
const DEADLINE_S = 120

/**
 * Fetches shards from a running swarm without joining it.
 * @param connect opens and starts a transport that the swarm admits; it is stopped in the end
 * @throws MurmurError `RUN_MISMATCH` if the invitation is to another run; `INVITATION_MALFORMED`, `PEER_UNREACHABLE`,
 *   `STATE_UNAVAILABLE` if no peer hosts them, `TIMED_OUT`
 */
export async function fetchShards(
  connect: Connect,
  invitation: Invitation,
  { run, layout, into }: WantedShards,
  signal: AbortSignal,
): Promise<void> {
  const { run: invited } = invitation
  if (invited !== undefined && invited !== run) {
    const message = `Expected an invitation to run ${run}, to which the checkpoint belongs, got one to ${invited}`
    throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { expected: run, found: invited } })
  }
  const transport = await connect(invitation)
  /** The peers heard of. Hosts are asked first, but others may keep a copy of an expert that has no host. */
  const peers = { hosts: new Set<PeerId>(), others: new Set<PeerId>() }
  const observer = new StatusObserver(
    { transport, clock: systemClock },
    {
      run,
      onStatus: (peer, { shards }) => {
        const isHost = layout.shards.some(({ name }) => shards.includes(name))
        peers[isHost ? 'hosts' : 'others'].add(peer)
      },
    },
  )
  try {
    const names = layout.shards.map(({ name }) => name).join(', ')
    const ms = DEADLINE_S * 1000 + transferTimeout(layout.length)
    const download = downloadProgress({ transport, clock: systemClock })
    await withDeadline(download.progress, ms, `fetching ${names}`, signal, async deadline => {
      const { introducer: first } = await findRun(transport, invitation, deadline)
      await observer.start(deadline)
      const candidates = () => [...peers.hosts, first, ...peers.others]
      await fetchState({ transport: download.transport, candidates, layout, run, clock: systemClock }, into, deadline)
    })
  } finally {
    observer.stop()
    await transport.stop()
  }
}
