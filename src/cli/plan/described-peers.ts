import type { TransformerInit } from '../../compute/models/transformer.ts'
import { freeMemory } from '../../core/free-memory.ts'
import { median } from '../../core/median.ts'
import { partOf } from '../../core/part-layout.ts'
import { relativeSpeed } from '../../experiment/plan/part-work.ts'
import type { PlanInit, PlannedPeer } from '../../experiment/plan/plan-forms.ts'
import type { PartTimes } from '../../experiment/plan/time-parts.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { FoundPeer, FoundSwarm } from './find-swarm.ts'

/** What a user says of the peers. It comes before what they say themselves. */
export interface DescribedPeers {
  peers?: number
  speeds?: readonly number[]
  /** Of all, or of each. */
  memory?: number | readonly number[]
  bandwidth?: number
  latency?: number
}

/** The model that a swarm trains, and how fast this machine computes it. */
export interface TimedModel {
  model: TransformerInit
  times: PartTimes
}

/** Without a swarm or a description: two peers like this machine, on the links of homes. */
const USUAL = { peers: 2, bandwidth: 100, latency: 25 }

/** More peers than a swarm has are like those that it has. */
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

/** Medians of what the peers have measured: a few may say anything. */
export function plannedLinks({ bandwidth, latency }: DescribedPeers, swarm: FoundSwarm | undefined): PlanInit['links'] {
  const links = swarm?.peers.flatMap(({ link }) => link ?? []) ?? []
  const bandwidths = links.flatMap(link => link.bandwidth ?? [])
  return {
    bandwidth: bandwidth ?? (median(bandwidths) || USUAL.bandwidth),
    latency: latency ?? (links.length > 0 ? median(links.map(({ roundTrip }) => roundTrip)) / 2 : USUAL.latency),
  }
}

/** Like this machine if it has not trained yet. */
function speedOf({ tokensPerSecond, shards }: FoundPeer, { specification, model, times }: FoundSwarm & TimedModel) {
  if (tokensPerSecond === null) return 1
  const division = divisionOf(specification)
  const index = partOf(shards[0] ?? '')
  const part = division && index !== undefined && index < division.count ? { ...division, index } : undefined
  return relativeSpeed(tokensPerSecond, model, times, part)
}
