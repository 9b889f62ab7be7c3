import { stat } from 'node:fs/promises'
import type { TransformerInit } from '../../compute/models/transformer.ts'
import { MurmurError } from '../../core/errors.ts'
import { freeMemory } from '../../core/machine/free-memory.ts'
import { median } from '../../core/math/median.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { PlanInit, PlannedPeer } from '../../experiment/plan/plan-forms.ts'
import { relativeSpeed } from '../../experiment/plan/shard-work.ts'
import type { PartTimes } from '../../experiment/plan/time-parts.ts'
import type { PeerId } from '../../network/transport.ts'
import type { PeerResources } from '../../peer/training/resources/resources-protocol.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** The milliseconds to listen for all peers of a swarm, which is two heartbeats in most runs. */
const LISTEN_MS = 3000

/** The most peers that are asked. The others count as being like them. */
const MOST_ASKED = 64

export interface FoundPeer extends PeerResources {
  /** The names of the shards that the peer hosts. */
  shards: readonly string[]
}

export interface FoundSwarm {
  specification: RunSpecification
  /** The peers that have reported their resources. */
  peers: readonly FoundPeer[]
  /** The content of the run's tokenizer file, if it has one. The path in the specification is another machine's. */
  tokenizer?: Uint8Array | undefined
}

/**
 * Observes a running swarm for `murmur plan`, and asks its peers for their memory, speed and links.
 * @param where an invitation, or the directory of a peer that runs on this machine
 * @returns undefined for anything else, such as a file
 * @throws MurmurError `USAGE` if no peer runs in the directory; see `observeRun`
 */
export async function findSwarm(where: string | undefined, signal: AbortSignal): Promise<FoundSwarm | undefined> {
  const invitation = where && (await invitationTo(where))
  if (!invitation) return undefined
  const { parseInvitation } = await import('../../run/access/invitation.ts')
  const { observeRun } = await import('../../peer/observe.ts')
  const { fetchTokenizer } = await import('../../peer/transfer/fetch-tokenizer.ts')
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
      // A peer that has left is left out of the plan.
      const found = await askForResources(components, peer, signal).catch(() => undefined)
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
    // A path that cannot be read is treated as a file, whose reader reports why.
    () => false,
  )
  if (!isDirectory) return undefined
  const { runningPeer, runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const invitation = await runningPeer(runPaths(where))
  if (invitation) return invitation
  const message = `Expected a run specification, an invitation, or the directory of a running peer: no peer runs in ${where}`
  throw new MurmurError({ code: 'USAGE', message })
}

/** The peers as the flags of `murmur plan` describe them. These override what a running swarm reports. */
export interface DescribedPeers {
  peers?: number
  speeds?: readonly number[]
  /** The bytes of memory: one number for all peers, or one for each. */
  memory?: number | readonly number[]
  bandwidth?: number
  latency?: number
}

/** The model that a swarm trains, and how fast this machine computes it. */
export interface TimedModel {
  model: TransformerInit
  times: PartTimes
}

/** The defaults without a swarm or flags: two peers like this machine, on home connections. */
const USUAL = { peers: 2, bandwidth: 100, latency: 25 }

/** Returns the peers to plan for, from the flags and a running swarm. Peers beyond the swarm's repeat those it has. */
export function plannedPeers(
  described: DescribedPeers,
  swarm: (FoundSwarm & TimedModel) | undefined,
): readonly PlannedPeer[] {
  const found = swarm?.peers.map(peer => ({ speed: speedOf(peer, swarm), memory: peer.memory })) ?? []
  const memory = [described.memory ?? []].flat()
  const listed = memory.length > 1 ? memory.length : undefined
  const { speeds, peers = speeds?.length ?? listed ?? (found.length || USUAL.peers) } = described
  return Array.from({ length: peers }, (_, i) => {
    const like = found[i % found.length] ?? { speed: 1, memory: freeMemory() }
    return { speed: speeds?.[i % speeds.length] ?? like.speed, memory: memory[i % memory.length] ?? like.memory }
  })
}

/** Returns the links to plan for. From a swarm it takes the medians of what peers measured, since a few may lie. */
export function plannedLinks({ bandwidth, latency }: DescribedPeers, swarm: FoundSwarm | undefined): PlanInit['links'] {
  const links = swarm?.peers.flatMap(({ link }) => link ?? []) ?? []
  const bandwidths = links.flatMap(link => link.bandwidth ?? [])
  return {
    bandwidth: bandwidth ?? (median(bandwidths) || USUAL.bandwidth),
    latency: latency ?? (links.length > 0 ? median(links.map(({ roundTrip }) => roundTrip)) / 2 : USUAL.latency),
  }
}

/** Returns a peer's speed relative to this machine, or 1 if the peer has not trained yet. */
function speedOf({ tokensPerSecond, shards }: FoundPeer, { specification, model, times }: FoundSwarm & TimedModel) {
  if (tokensPerSecond === null) return 1
  const division = divisionOf(specification)
  const index = splitIndexOf(shards[0] ?? '')
  const part = division && index !== undefined && index < division.count ? { ...division, index } : undefined
  return relativeSpeed(tokensPerSecond, model, times, part)
}
