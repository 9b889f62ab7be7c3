import * as z from 'zod'
import { oneOf } from '../../core/settings/configurable.ts'
import { complete } from './complete.ts'
import { edgeList } from './edge-list.ts'
import { onePeerExponential, staticExponential } from './exponential.ts'
import { grid } from './grid.ts'
import { groups } from './groups.ts'
import { hypercube } from './hypercube.ts'
import { matching, randomPairs } from './random-pairs.ts'
import { randomRegular } from './random-regular.ts'
import { regions } from './regions.ts'
import { ring } from './ring.ts'
import { star } from './star.ts'
import { Topology, type TopologyContext } from './topology.ts'
import { torus } from './torus.ts'

const fixedGraphs = { edges: edgeList, torus, 'random-regular': randomRegular }

/**
 * The topologies in which a peer finds its neighbours without agreeing on an averaging round. A new topology is its
 * file and a line here or below.
 */
export const partnerTopologies = {
  'random-pairs': randomPairs,
  regions,
  ring,
  star,
  hypercube,
  'one-peer-exponential': onePeerExponential,
  'static-exponential': staticExponential,
  ...fixedGraphs,
}

const topologies = { ...partnerTopologies, matching, complete, groups, grid }

/** The topologies that a name alone describes, which are all but the edge list. */
type TopologyName = Exclude<keyof typeof topologies, 'edges'>

export const topologyKinds = Object.keys(topologies).filter(kind => kind !== 'edges') as TopologyName[]

/** The setting of a topology: one of these names, or a fixed graph with its settings. */
export const fixedGraphOr = <const Names extends readonly TopologyName[]>(names: Names) =>
  z.union([z.enum(names), oneOf('kind', fixedGraphs, 'edges').settings])

const definitionOf = oneOf('kind', topologies, 'random-pairs')

export type TopologyInit = z.input<typeof definitionOf.settings>

/**
 * Creates a topology.
 * @param init a name, a name with its settings, or a topology of the program's own, which comes back as it is
 * @throws MurmurError `SPECIFICATION_INVALID`
 */
export function createTopology(
  init: TopologyInit | TopologyName | Topology,
  context: Partial<TopologyContext> = {},
): Topology {
  if (init instanceof Topology) return init
  const { seed = 0, regionOf = () => undefined } = context
  return new Topology(definitionOf(typeof init === 'string' ? { kind: init } : init)({ seed, regionOf }))
}
