import type * as z from 'zod'
import { isErrorCode } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { neighboursOf } from '../../core/mesh/neighbours.ts'
import { oneOf } from '../../core/settings/configurable.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { createTopology, orPlainName, partnerTopologies, type TopologyInit } from './topologies.ts'
import { Topology } from './topology.ts'

const settings = orPlainName(partnerTopologies, oneOf('kind', partnerTopologies, 'random-pairs').settings)

/** The setting `topology` of the algorithms whose peers each pick a partner. */
export const topology = () =>
  settings.prefault({}).register(keyDocumentation, {
    description: 'The partners that a peer may pick. A plain name, such as `ring`, stands for its `kind`.',
  })

/** The partners of a peer's own exchanges. */
export interface PartnerChoice {
  /** A partner for the shard's next exchange, or undefined if there is none. */
  pick(shard: string): PeerId | undefined
}

type Components = Pick<
  AveragerComponents,
  'transport' | 'partners' | 'regionOf' | 'reputation' | 'random' | 'telemetry'
> &
  Partial<Pick<AveragerComponents, 'run'>>

/**
 * Returns a function that lists a peer's neighbours among these others, in a topology over the members, sorted by their
 * ids. Where the topology is impossible for their number, it warns and lists none.
 */
export function liveNeighbours(
  init: TopologyInit | Topology,
  { transport, reputation, telemetry, regionOf, run }: Components,
): (others: readonly PeerId[], round: number) => PeerId[] {
  const topology = createTopology(init, { seed: run, regionOf })
  let impossible = ''
  /**
   * Whether a peer counts as a node of the graph. Those that announce themselves and do nothing could otherwise be all
   * the neighbours that a ring has.
   */
  const isPresent = (peer: PeerId) => reputation.isProven(peer) || !reputation.isResting(peer)
  return (others, round) => {
    try {
      return topology.candidates([...others.filter(isPresent), transport.id], transport.id, round)
    } catch (error) {
      if (!isErrorCode(error, 'TOPOLOGY_IMPOSSIBLE')) throw error
      const { message } = error
      if (message !== impossible) warn(telemetry, 'no-topology', message)
      impossible = message // reported once, until it changes
      return []
    }
  }
}

/**
 * Picks partners at random among the neighbours in a topology. Where neighbours change from round to round, a peer's
 * rounds are its own exchanges of the shard: peers need not agree on them.
 */
export function partnerChoice(init: z.output<typeof settings> | Topology, components: Components): PartnerChoice {
  const candidates = liveNeighbours(init, components)
  const { reputation, random } = components
  const anyPeer = !(init instanceof Topology) && init.kind === 'random-pairs'
  const rounds = new Map<string, number>()
  return {
    pick(shard) {
      const round = rounds.get(shard) ?? 0
      rounds.set(shard, round + 1)
      const others = components.partners(shard)
      const best = anyPeer
        ? neighboursOf(components.transport.id, reputation.best(others))
        : reputation.best(candidates(others, round))
      return best.length > 0 ? best[random.integer(best.length)] : undefined
    },
  }
}
