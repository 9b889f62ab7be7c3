import type { PeerId } from '../../network/transport.ts'
import { addDifference } from '../aggregation/aggregation-rule.ts'
import type { GroupRule } from '../aggregation/group-rule.ts'
import { decodeAsReceived, type WireFormat } from '../compression/wire-format.ts'
import type { Topology } from '../topology/topology.ts'
import type { PeerGroup } from './peer-group.ts'

/** Vectors as long as the parameters. */
interface Scratch {
  own: Float32Array
  received: Float32Array
}

/**
 * Runs one averaging round of mixing over a topology, x_i <- x_i + sum_j W_ij (Q(x_j) - Q(x_i)), in place: for an exact
 * encoding Q that is x_i <- sum_j W_ij x_j. W is doubly stochastic, so that the sum over the peers is preserved
 * whatever Q loses; and peers that agree stay as they are to the bit. Waits only for the peers whose values this peer
 * takes, and sends one vector to each peer that takes its own.
 * @param counts returns the factor on a neighbour's weight, in [0, 1]. @default 1
 * @throws MurmurError `TOPOLOGY_IMPOSSIBLE` for this number of members
 */
export async function mixWithNeighbours(
  group: PeerGroup,
  topology: Topology,
  values: Float32Array,
  { own, received }: Scratch,
  format: WireFormat,
  counts: (peer: PeerId, theirs: Float32Array, own: Float32Array) => number = () => 1,
): Promise<void> {
  const { members, self, round } = group
  const sources = topology.sources(members, self, round)
  const targets = topology.targets(members, self, round)
  decodeAsReceived(format, values, own)
  await group.all([...targets.map(({ peer }) => group.send(peer, 'values', own, format)), receiveAll()])

  /** Receives from one neighbour after the other. The other messages wait in their streams. */
  async function receiveAll(): Promise<void> {
    for (const { peer, weight } of sources) {
      await group.receive(peer, 'values', received, format)
      group.aggregate(values, received, weight * counts(peer, received, own), own)
    }
  }
}

/**
 * Mixes like `mixWithNeighbours`, but with a rule in place of the mean. A peer moves by as much as its neighbours weigh
 * together, towards what the rule makes of their values and its own. Neighbours may come to different results, so the
 * sum over the peers is not preserved.
 */
export function combineNeighbours(
  allocate: () => Float32Array,
  topology: Topology,
  format: WireFormat,
  rule: GroupRule,
): (group: PeerGroup, values: Float32Array) => Promise<void> {
  const combined = allocate()
  /** The values of this peer, and then those of its neighbours. */
  const vectors = [allocate()]
  return async (group, values) => {
    const { members, self, round } = group
    const sources = topology.sources(members, self, round)
    const targets = topology.targets(members, self, round)
    while (vectors.length <= sources.length) vectors.push(allocate())
    const [own, ...received] = vectors.slice(0, sources.length + 1) as [Float32Array, ...Float32Array[]]
    decodeAsReceived(format, values, own)
    const receiveAll = async () => {
      for (const [i, { peer }] of sources.entries()) await group.receive(peer, 'values', received[i]!, format)
    }
    await group.all([...targets.map(({ peer }) => group.send(peer, 'values', own, format)), receiveAll()])
    rule([own, ...received], combined)
    const weight = sources.reduce((sum, source) => sum + source.weight, 0)
    addDifference(values, combined, own, weight)
  }
}
