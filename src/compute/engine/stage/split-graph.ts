import { GraphBuilder } from '../builder.ts'
import type { Graph, Node, Value } from '../graph.ts'
import { removeDeadCode } from '../passes/dead-code.ts'

/**
 * Operators that cost less than the memory of their result: the backward pass computes them again. The others are matrix
 * products, reductions and normalisations.
 */
const cheap: ReadonlySet<string> = new Set([
  ...['Reshape', 'Transpose', 'Expand', 'Cast', 'Slice', 'Split', 'Pad'],
  ...['Add', 'Sub', 'Mul', 'Div', 'Exp', 'Sqrt', 'Reciprocal', 'Sigmoid', 'Tanh', 'Neg', 'Where'],
])

export interface SplitGraph {
  /** The forward pass. Its outputs are the joint graph's output and all values in `kept`. */
  forward: Graph
  /** The backward pass. The values in `kept` are among its inputs. */
  backward: Graph
  /** The values that the backward pass needs from the forward pass, by name. All are float32. */
  kept: ReadonlyMap<string, Value>
}

/**
 * Cuts a joint graph into its forward and its backward pass. The backward pass is what depends on `gradient`; the other
 * values that it reads are stored, or computed again where that is cheap.
 * @param output the name of the forward pass's own output
 * @param gradient the name of the input with that output's gradient
 * @param keeps cheap operators whose results are stored all the same
 */
export function splitGraph(joint: Graph, output: string, gradient: string, keeps: readonly string[] = []): SplitGraph {
  const after = dependents(joint, gradient)
  const results = [...joint.outputs].filter(([name]) => name !== output)
  const later = joint.nodes.filter(node => isAmong(node, after))
  const earlier = joint.nodes.filter(node => !isAmong(node, after))
  const read = [...later.flatMap(({ inputs }) => inputs), ...results.map(([, value]) => value)]
  const names = new Map([...savedValues(read, after, keeps)].map(value => [value, `kept/${value.id}`]))
  const forward = extract(earlier, new Map(), [
    [output, joint.outputs.get(output)!],
    ...[...names].map(([value, name]) => [name, value] as const),
  ])
  const backward = extract(later, names, results)
  return { forward, backward, kept: new Map([...names].map(([value, name]) => [name, value])) }
}

const isAmong = ({ outputs }: Node, values: ReadonlySet<Value>): boolean => outputs.some(value => values.has(value))

/** Returns all values that depend on an input, and the input itself. */
function dependents(graph: Graph, input: string): Set<Value> {
  const found = new Set<Value>()
  for (const node of graph.nodes) {
    const isInput = node.op === 'Input' && node.attributes.name === input
    if (isInput || node.inputs.some(value => found.has(value))) for (const value of node.outputs) found.add(value)
  }
  return found
}

/**
 * Returns whether a node adds two matrix products, as in a layer with a LoRA adapter. Computing such a sum again would
 * mean storing both products.
 */
const isSumOfProducts = ({ op, inputs }: Node): boolean =>
  op === 'Add' && inputs.every(({ node }) => node.op === 'MatMul')

/**
 * Returns the values that must be stored so that the backward pass has all that it reads. The others are computed
 * again.
 */
function savedValues(read: readonly Value[], after: ReadonlySet<Value>, keeps: readonly string[]): ReadonlySet<Value> {
  const kept = new Set<Value>()
  const repeated = new Set<Node>()
  const open = [...read]
  for (let value = open.pop(); value; value = open.pop()) {
    const { node, dtype } = value
    const isFree = node.op === 'Constant' || node.op === 'Input'
    if (isFree || after.has(value) || kept.has(value) || repeated.has(node)) continue
    if (dtype === 'float32' && (!cheap.has(node.op) || keeps.includes(node.op) || isSumOfProducts(node)))
      kept.add(value)
    else {
      repeated.add(node)
      open.push(...node.inputs)
    }
  }
  return kept
}

/**
 * Builds a graph from some nodes, in their order. Other nodes that they need are placed before their first reader, so
 * that their results take memory for a short time only.
 * @param given the values that become inputs, with their names
 */
function extract(
  nodes: readonly Node[],
  given: ReadonlyMap<Value, string>,
  outputs: readonly (readonly [string, Value])[],
): Graph {
  const build = new GraphBuilder()
  const copies = new Map<Value, Value>()
  for (const [value, name] of given) copies.set(value, build.input(name, value))
  const copy = (node: Node) => {
    for (const [i, value] of build.copy(node, node.inputs.map(copyOf)).entries()) copies.set(node.outputs[i]!, value)
  }
  const copyOf = (value: Value): Value => {
    if (!copies.has(value)) copy(value.node)
    return copies.get(value)!
  }
  for (const node of nodes) copy(node)
  const graph = build.finish(new Map(outputs.map(([name, value]) => [name, copyOf(value)])))
  return withoutUnread(removeDeadCode(graph))
}

/** Removes inputs and constants that nothing reads, such as those that only the other pass needs. */
function withoutUnread({ nodes, outputs }: Graph): Graph {
  const read = new Set([...nodes.flatMap(({ inputs }) => inputs), ...outputs.values()])
  return {
    nodes: nodes.filter(node => (node.op !== 'Input' && node.op !== 'Constant') || isAmong(node, read)),
    outputs,
  }
}
