import { type Graph, isGiven, type Node, owner, sizeOf, uniformValue, type Value } from '../graph.ts'
import type { Loop } from './loops/block.ts'
import { CopyLoop } from './loops/copy-loop.ts'
import { Padding } from './loops/padding.ts'
import { RowLoop } from './loops/row-loop.ts'
import { Transposition } from './loops/transposition.ts'

/** Consecutive nodes of a graph. `reads` and `writes` are the values that they share with others, each the owner of its memory. */
export interface Segment {
  nodes: readonly Node[]
  reads: readonly Value[]
  writes: readonly Value[]
  /** The loop that computes the nodes. Without one, onnxruntime does. */
  loop?: Loop
}

/** Reads and writes of elements that a loop must save. It ends one run of onnxruntime and begins another, which takes about as long. */
export const LEAST_SAVED = 250_000

/** The share of `LEAST_SAVED` for a loop that follows another one, and so ends no run. */
const FOLLOWER_SHARE = 1 / 8

/** What all loops together must save, in multiples of `LEAST_SAVED`. Smaller graphs stay in the cache, and were no faster with loops. */
const GRAPH_MULTIPLE = 32

/** The most nodes that a loop may overtake. Its results take memory from then on, and may leave the caches. */
const MOST_OVERTAKEN = 12

/** The most nodes of a loop, and the most values that it reads and writes. WebAssembly limits a function's variables and parameters. */
const LARGEST_LOOP = 256

/** Cuts a graph into the loops that pay, and the nodes between them. Without such loops it is one segment. */
export function segmentsOf(graph: Graph, leastSaved: number): Segment[] {
  const nodes = graph.nodes.filter(({ op }) => op !== 'Input' && op !== 'Constant' && op !== 'Reshape')
  const outputs = new Set([...graph.outputs.values()].map(owner))
  const isCopied = (value: Value) => isGiven(value) || outputs.has(value)
  const lastReaders = new Map<Value, Node>()
  for (const node of nodes) for (const input of node.inputs) lastReaders.set(owner(input), node)
  const segmentOf = (own: readonly Node[], loop?: Loop): Segment => {
    const inside = new Set(own)
    // A loop has uniform constants in its code, and a model all constants.
    const isInCode = (value: Value) => (loop ? uniformValue(value) !== undefined : value.node.op === 'Constant')
    const inputs = new Set(own.flatMap(({ inputs }) => inputs.map(owner)))
    const results = own.flatMap(({ outputs }) => outputs)
    return {
      nodes: own,
      reads: [...inputs].filter(value => !inside.has(value.node) && !isInCode(value)),
      writes: results.filter(value => outputs.has(value) || !inside.has(lastReaders.get(value) ?? value.node)),
      loop,
    }
  }
  const segments: Segment[] = []
  const between: Node[] = []
  let savedByAll = 0
  for (let at = 0; at < nodes.length; ) {
    const loop = longestLoop(nodes, at)
    const segment = segmentOf(loop?.nodes ?? [nodes[at]!], loop)
    at += segment.nodes.length
    const fits = loop && segment.reads.length + segment.writes.length <= LARGEST_LOOP
    const saved = fits ? savedBy(segment, loop, isCopied) : undefined
    const follows = segments.length > 0 && mayOvertake(segment, between, outputs)
    if (saved === undefined || saved < leastSaved * (follows ? FOLLOWER_SHARE : 1)) {
      between.push(...segment.nodes)
      continue
    }
    if (!follows) segments.push(segmentOf(between.splice(0)))
    segments.push(segment)
    savedByAll += saved
  }
  if (savedByAll < leastSaved * GRAPH_MULTIPLE) return [segmentOf(nodes)]
  return [...segments, segmentOf(between)].filter(({ writes }) => writes.length > 0)
}

/** Whether a loop can run before these nodes. An output of the graph may replace an input that they read. */
const mayOvertake = ({ reads, writes }: Segment, nodes: readonly Node[], outputs: ReadonlySet<Value>): boolean =>
  nodes.length <= MOST_OVERTAKEN &&
  !reads.some(({ node }) => nodes.includes(node)) &&
  !writes.some(value => outputs.has(value))

function longestLoop(nodes: readonly Node[], first: number): Loop | undefined {
  const node = nodes[first]!
  const loop: Loop | undefined = RowLoop.of(node) ?? CopyLoop.of(node) ?? Padding.of(node) ?? Transposition.of(node)
  if (loop) for (const next of nodes.slice(first + 1, first + LARGEST_LOOP)) if (!loop.add(next)) break
  return loop
}

/**
 * Estimates the reads and writes that a loop saves. Without it, each node would read its inputs from memory and write
 * its results there.
 * @param isCopied whether a value has to be copied to or from the memory of the loops
 */
function savedBy(
  { nodes, reads, writes }: Segment,
  { relativeCost }: Loop,
  isCopied: (value: Value) => boolean,
): number {
  const elements = (values: readonly Value[]) => values.reduce((sum, { shape }) => sum + sizeOf(shape), 0)
  const apart = elements(nodes.flatMap(({ inputs, outputs }) => [...new Set(inputs), ...outputs]))
  const shared = [...reads, ...writes]
  return apart - relativeCost * elements(shared) - 2 * elements(shared.filter(isCopied))
}
