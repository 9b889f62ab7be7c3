import { type Graph, type Node, sizeOf, type Value } from '../graph.ts'

/**
 * The fewest elements of a value with an anchor. Smaller ones stay in the cache anyway, and an anchor costs a
 * microsecond.
 */
const LEAST_VALUES = 16_384

/**
 * The values that need an anchor, so that onnxruntime runs a graph in the order of its nodes. An anchor is a node that reads a value and
 * whose own result nothing reads.
 *
 * onnxruntime ignores the order of a file. It begins with the last node whose result nothing reads, runs what that one needs, and goes on
 * with the one before. It would compute the gradients of all weights after the whole backward pass, from values that have left the caches
 * and that take memory until then.
 * @returns the values in the order of their computation; their anchors belong at the end of the file, in reverse
 */
export function anchoredValues({ nodes, outputs }: Graph): Value[] {
  const results = new Set([...outputs.values()].map(({ node }) => node))
  const steps = nodes.filter(({ op }) => op !== 'Input' && op !== 'Constant')
  // A node that the next one reads needs none, and onnxruntime may then fuse the two.
  const endsChain = (node: Node, i: number) => !steps[i + 1]?.inputs.some(input => input.node === node)
  return steps
    .filter((node, i) => results.has(node) || (isLarge(node) && endsChain(node, i)))
    .map(({ outputs }) => outputs[0]!)
}

const isLarge = ({ inputs, outputs }: Node): boolean =>
  [...inputs, ...outputs].some(({ shape }) => sizeOf(shape) >= LEAST_VALUES)
