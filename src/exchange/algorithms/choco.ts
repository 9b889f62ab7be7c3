import * as z from 'zod'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { neighbourClipping } from '../aggregation/neighbour-clipping.ts'
import { pairAggregation } from '../aggregation/partner-trust.ts'
import { every } from '../averaging/due-shards.ts'
import { PublicCopies } from '../averaging/public-copies.ts'
import { type Allocate, barrierTimeout, type Mixing, synchronousAverager } from '../averaging/synchronous.ts'
import { codec } from '../compression/codecs.ts'
import { fraction, sparseFormat, TOP_K } from '../compression/compressor.ts'
import { encodeOnce, type WireFormat, wireFormat } from '../compression/wire-format.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import { createTopology, fixedGraphOr } from '../topology/topologies.ts'
import type { Neighbour } from '../topology/topology.ts'
import { algorithm } from './algorithm.ts'

const CHOCO = 'Koloskova et al. 2019, arXiv:1902.00340'

const options = settings(
  {
    description: 'Synchronous with the neighbours in a graph: sends compressed differences from a copy that they keep.',
    source: CHOCO,
  },
  {
    every: every(1, 'Interval between two averaging rounds.'),
    codec: codec('int8'),
    // Only graphs that stay the same are offered, because each neighbour costs a copy.
    topology: fixedGraphOr(['ring', 'star', 'complete', 'torus', 'random-regular'])
      .default('ring')
      .register(keyDocumentation, {
        description:
          'The graph of neighbours. A `random-regular` graph or an `edges` list takes a mapping, as under `pairwise`.',
        source: CHOCO,
      }),
    compressor: z.enum(['top-k', 'random-k']).default('top-k').register(keyDocumentation, {
      description: 'Which values of a difference are sent.',
      source: TOP_K,
    }),
    fraction: fraction(),
    gamma: z.number().gt(0).max(1).default(0.02).register(keyDocumentation, {
      description: 'Consensus step size, of the order of `fraction`: much larger values diverge.',
      source: CHOCO,
    }),
    aggregation: pairAggregation(),
    timeout: barrierTimeout(),
  },
)

/**
 * CHOCO-SGD (Koloskova et al. 2019, arXiv:1902.00340): each peer holds a public copy x^ of its parameters, which its
 * neighbours have too, and sends only the compressed difference. q = C(x - x^); x^ += q; x += gamma sum_j W_ij (x^_j -
 * x^). Whatever C leaves out stays in the next difference, and the sum over the peers is preserved. Waits for its
 * neighbours alone.
 *
 * Copies begin with the parameters with which training begins, and are sent in full, once, to a neighbour that has not
 * got the last one: new, or back from a round that failed (`public-copies.ts`). It needs 4 vectors and one for each
 * neighbour.
 */
export const choco = algorithm(options, init => {
  const formatOf = sparseFormat(init.compressor, init.fraction, init.codec)
  const topology = createTopology(init.topology)
  return components =>
    synchronousAverager(components, init, allocate =>
      chocoMixing(allocate, {
        neighboursOf: ({ members, self, round }) => topology.sources(members, self, round),
        formatOf,
        gamma: init.gamma,
        aggregation: init.aggregation,
        incarnation: Math.floor(components.clock.date()),
      }),
    )
})

interface ChocoMixing {
  neighboursOf(group: PeerGroup): Neighbour[]
  /** The format of the differences that `sender` sends in this averaging round. */
  formatOf(sender: PeerId, round: number): WireFormat
  gamma: number
  aggregation: 'clipping' | 'mean'
  /** Distinguishes this start of the peer from earlier ones. */
  incarnation: number
}

function chocoMixing(
  allocate: Allocate,
  { neighboursOf, formatOf, gamma, aggregation, incarnation }: ChocoMixing,
): Mixing {
  const exact = wireFormat('float32')
  const own = allocate()
  const next = allocate()
  const difference = allocate()
  const received = allocate()
  const copies = new PublicCopies(allocate)
  const clipped = neighbourClipping(allocate, aggregation)
  let version = { incarnation, round: 0 }
  let staged = 0

  async function receiveDifferences(group: PeerGroup, neighbours: readonly Neighbour[]) {
    const missing: PeerId[] = []
    const lacking: PeerId[] = []
    for (const { peer } of neighbours) {
      const notes = await group.receive(peer, 'difference', received, formatOf(peer, group.round))
      const { upToDate, lacks } = copies.advance(peer, group.round, received, notes, version)
      if (!upToDate) missing.push(peer)
      if (lacks) lacking.push(peer)
    }
    return { missing, lacking }
  }

  async function receiveCopies(group: PeerGroup, missing: readonly PeerId[]): Promise<void> {
    for (const peer of missing) {
      await group.receive(peer, 'copy', received, exact)
      copies.complete(peer, received)
    }
  }

  return {
    begin(values) {
      own.set(values)
      clipped.begin(values)
    },
    async mix(group, values) {
      const { round, self } = group
      const neighbours = neighboursOf(group)
      copies.retain(neighbours.map(({ peer }) => peer))
      for (let i = 0; i < values.length; i++) difference[i] = values[i]! - own[i]!
      const format = encodeOnce(formatOf(self, round), difference, difference)
      next.set(own)
      addScaled(next, difference, 1)

      const sending = neighbours.map(({ peer }) =>
        group.send(peer, 'difference', difference, format, copies.notesFor(peer, version)),
      )
      const receiving = receiveDifferences(group, neighbours)
      await group.all([receiving, ...sending])
      const { missing, lacking } = await receiving
      await group.all([receiveCopies(group, missing), ...lacking.map(peer => group.send(peer, 'copy', own, exact))])
      received.set(values)
      for (const { peer, weight } of neighbours) {
        const copy = copies.of(peer)
        group.aggregate(values, copy, gamma * weight * clipped.counts(peer, copy, next), next)
      }
      clipped.begin(values, received)
      staged = round
    },
    commit() {
      own.set(next)
      version = { incarnation, round: staged }
    },
  }
}
