import type { TransformerInit } from '../../compute/models/transformer.ts'
import { freeMemory } from '../../core/machine/free-memory.ts'
import { median } from '../../core/math/median.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { PlanInit, PlannedPeer } from '../../experiment/plan/plan-forms.ts'
import { relativeSpeed } from '../../experiment/plan/shard-work.ts'
import type { PartTimes } from '../../experiment/plan/time-parts.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { FoundPeer, FoundSwarm } from './find-swarm.ts'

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
