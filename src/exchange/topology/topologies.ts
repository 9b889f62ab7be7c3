import * as z from 'zod'
import { oneOf } from '../../core/settings/configurable.ts'
import { matching, onePeerExponential, randomNeighbours, randomPairs, staticExponential } from './changing-graphs.ts'
import { edgeList } from './edge-list.ts'
import { complete, hypercube, ring, star, torus } from './fixed-graphs.ts'
import { grid } from './grid.ts'
import { groups } from './groups.ts'
import { randomRegular } from './random-regular.ts'
import { regions } from './regions.ts'
import { Topology, type TopologyContext } from './topology.ts'

const fixedGraphs = { edges: edgeList, torus, 'random-regular': randomRegular }
const undirectedGraphs = { ...fixedGraphs, 'random-neighbours': randomNeighbours }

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
  ...undirectedGraphs,
}

/** The topologies for peers that hold a link to each neighbour, and average with all of them at once. */
export const linkedTopologies = { complete, ring, star, ...undirectedGraphs }

const topologies = { ...partnerTopologies, matching, complete, groups, grid }

/** The topologies that a name alone describes, which are all but the edge list. */
type TopologyName = Exclude<keyof typeof topologies, 'edges'>

export const topologyKinds = Object.keys(topologies).filter(kind => kind !== 'edges') as TopologyName[]

/** The setting of a topology: one of these names, or a fixed graph with its settings. */
export const fixedGraphOr = <const Names extends readonly TopologyName[]>(names: Names) =>
  z.union([z.enum(names), oneOf('kind', fixedGraphs, 'edges').settings])

/** The setting of a topology that may change from round to round: one of these names, or a graph with its settings. */
export const graphOr = <const Names extends readonly TopologyName[]>(names: Names) =>
  z.union([z.enum(names), oneOf('kind', undirectedGraphs, 'edges').settings])

/** Lets the setting of a topology also take a plain name, which stands for `{kind: name}`. */
export function orPlainName<Output extends { kind: string }, Input>(
  kinds: Readonly<Record<Output['kind'], unknown>>,
  mapping: z.ZodType<Output, Input>,
): z.ZodType<Output, Input | Exclude<Output['kind'], 'edges'>> {
  const names = Object.keys(kinds).filter(kind => kind !== 'edges')
  const expanded = (value: unknown, context: z.RefinementCtx): unknown => {
    if (typeof value !== 'string') return value
    if (!names.includes(value))
      context.addIssue({ code: 'custom', message: `one of ${names.join(', ')}, or a mapping with the key \`kind\`` })
    return { kind: value }
  }
  // Zod types the input of every preprocessing as unknown.
  return z.preprocess(expanded, mapping) as never
}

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
