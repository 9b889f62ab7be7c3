import type * as z from 'zod'
import { isErrorCode } from '../../core/errors.ts'
import { neighboursOf } from '../../core/neighbours.ts'
import { oneOf } from '../../core/settings/configurable.ts'
import { keyDocumentation } from '../../core/settings/setting.ts'
import { warn } from '../../core/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { createTopology, partnerTopologies } from './topologies.ts'
import { Topology } from './topology.ts'

const settings = oneOf('kind', partnerTopologies, 'random-pairs').settings

/** The setting `topology` of the algorithms whose peers each pick a partner. */
export const topology = () =>
  settings.prefault({}).register(keyDocumentation, { description: 'The partners that a peer may pick.' })

/** The partners of a peer's own exchanges. */
export interface PartnerChoice {
  /** A partner for the shard's next exchange, or undefined if there is none. */
  pick(shard: string): PeerId | undefined
}

type Components = Pick<
  AveragerComponents,
  'transport' | 'partners' | 'regionOf' | 'reputation' | 'random' | 'telemetry'
>

/**
 * Picks partners at random among the neighbours in a topology over the live members, sorted by their ids. Where
 * neighbours change from round to round, a peer's rounds are its own exchanges of the shard: peers need not agree on
 * them.
 */
export function partnerChoice(init: z.output<typeof settings> | Topology, components: Components): PartnerChoice {
  const topology = createTopology(init, components)
  const { reputation, random } = components
  const anyPeer = !(init instanceof Topology) && init.kind === 'random-pairs'
  const rounds = new Map<string, number>()
  let impossible = ''
  /**
   * Whether a peer counts as a node of the graph. Those that announce themselves and do nothing could otherwise be all
   * the neighbours that a ring has.
   */
  const isPresent = (peer: PeerId) => reputation.isProven(peer) || !reputation.isResting(peer)
  const candidates = (others: readonly PeerId[], round: number) => {
    const self = components.transport.id
    try {
      return topology.candidates([...others, self], self, round)
    } catch (error) {
      if (!isErrorCode(error, 'TOPOLOGY_IMPOSSIBLE')) throw error
      const { message } = error
      if (message !== impossible) warn(components.telemetry, 'no-topology', message)
      impossible = message // reported once, until it changes
      return []
    }
  }
  return {
    pick(shard) {
      const round = rounds.get(shard) ?? 0
      rounds.set(shard, round + 1)
      const others = components.partners(shard)
      const best = anyPeer
        ? neighboursOf(components.transport.id, reputation.best(others))
        : reputation.best(candidates(others.filter(isPresent), round))
      return best.length > 0 ? best[random.integer(best.length)] : undefined
    },
  }
}
