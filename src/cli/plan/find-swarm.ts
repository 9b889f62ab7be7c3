import { stat } from 'node:fs/promises'
import { systemClock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import type { PeerId } from '../../network/transport.ts'
import type { PeerResources } from '../../peer/training/resources/resources-protocol.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** Milliseconds to hear all peers of a swarm: two heartbeats of most runs. */
const LISTEN_MS = 3000

/** Peers that are asked, at most: the others count as being like them. */
const MOST_ASKED = 64

export interface FoundPeer extends PeerResources {
  /** Names of the shards that it hosts. */
  shards: readonly string[]
}

export interface FoundSwarm {
  specification: RunSpecification
  /** Those that said what they have. */
  peers: readonly FoundPeer[]
  /** Its tokenizer's file, where it has one: the path in its specification is another machine's. */
  tokenizer?: Uint8Array | undefined
}

/**
 * The peers of a running swarm, and what each has for a model.
 * @param where an invitation, or the directory of a peer that runs on this machine
 * @returns undefined for anything else, such as a file
 * @throws MurmurError `USAGE` if no peer runs in the directory; see `observeRun`
 */
export async function findSwarm(where: string | undefined, signal: AbortSignal): Promise<FoundSwarm | undefined> {
  const invitation = where && (await invitationTo(where))
  if (!invitation) return undefined
  const { parseInvitation } = await import('../../run/access/invitation.ts')
  const { observeRun } = await import('../../peer/observe.ts')
  const { fetchTokenizer } = await import('../../peer/starting/joining/fetch-tokenizer.ts')
  const { askForResources } = await import('../../peer/training/resources/resources-protocol.ts')
  const shards = new Map<PeerId, readonly string[]>()
  let specification: RunSpecification | undefined
  const observing = await observeRun(
    parseInvitation(invitation),
    {
      onRun: found => {
        specification = found.specification
      },
      onStatus: (peer, status) => {
        if (status.state === 'leaving') shards.delete(peer)
        else shards.set(peer, status.shards)
      },
    },
    signal,
  )
  try {
    await systemClock.sleep(LISTEN_MS, signal)
    const components = { transport: observing.transport, clock: systemClock }
    const asked = [...shards].slice(0, MOST_ASKED).map(async ([peer, shards]) => {
      const found = await askForResources(components, peer, signal).catch(() => undefined) // it left, or is an older version
      return found ? [{ ...found, shards }] : []
    })
    const peers = (await Promise.all(asked)).flat()
    signal.throwIfAborted()
    const tokenizer = await fetchTokenizer(components, specification!, [...shards.keys()], signal)
    return { specification: specification!, peers, tokenizer }
  } finally {
    await observing.stop()
  }
}

async function invitationTo(where: string): Promise<string | undefined> {
  const { isInvitation } = await import('../../run/access/invitation.ts')
  if (isInvitation(where)) return where
  const isDirectory = await stat(where).then(
    found => found.isDirectory(),
    () => false,
  )
  if (!isDirectory) return undefined
  const { runningPeer, runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const invitation = await runningPeer(runPaths(where))
  if (invitation) return invitation
  const message = `Expected a run specification, an invitation, or the directory of a running peer: no peer runs in ${where}`
  throw new MurmurError({ code: 'USAGE', message })
}
