import { simulateMixing } from '../../exchange/topology/simulate-mixing.ts'
import { createTopology, type TopologyInit } from '../../exchange/topology/topologies.ts'
import type { Settings } from '../specification/experiment.ts'
import { type CellOutcome, untrained } from './outcome.ts'

type MixingSettings = NonNullable<Settings['mixing']>

/**
 * Runs a cell without training, which measures how fast a topology averages vectors. An averaging round counts as a
 * second. Losses are NaN because there is no model.
 * @throws MurmurError `TOPOLOGY_IMPOSSIBLE`, `SPECIFICATION_INVALID`
 */
export function runMixingCell({
  peers,
  mixing,
  seed,
}: {
  peers: number
  mixing: MixingSettings
  seed: number
}): CellOutcome {
  const members = Array.from({ length: peers }, (_, i) => `peer-${String(i).padStart(5, '0')}`)
  const { rounds, width, failures, regions = 1 } = mixing
  const regionOf = new Map(members.map((member, i) => [member, `${i % regions}`]))
  const topology = createTopology(topologyInit(mixing), { seed, regionOf: member => regionOf.get(member) })
  const distances = simulateMixing({ topology, members, dimension: width, rounds, failure: failures, seed })
  const lossless = { lossMean: Number.NaN, lossOfPeersMean: Number.NaN, lossOfWorstPeer: Number.NaN }
  const samples = Array.from(distances, (distance, round) => ({
    tokens: 0,
    time: round,
    bytes: 0,
    ...lossless,
    consensusDistance: distance,
    relativeConsensusDistance: distance / distances[0]!,
  }))
  return { status: 'finished', samples, summary: untrained }
}

function topologyInit({ topology: kind, size, dimensions, every }: MixingSettings): TopologyInit {
  if (typeof kind !== 'string') return kind
  switch (kind) {
    case 'regions':
      return { kind, every }
    case 'groups':
      return { kind, size }
    case 'grid':
      return { kind, dimensions }
    default:
      return { kind }
  }
}
