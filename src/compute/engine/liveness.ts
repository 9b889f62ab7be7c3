import { bytesOf, type Graph, isGiven, owner, type Value } from './graph.ts'

/**
 * Peak memory of a graph's intermediate values, in bytes, if its nodes run in order and each value is freed after its
 * last use. This is a lower bound for allocators without in-place operations. Inputs, outputs and constants are not
 * counted.
 */
export function activationBytes(graph: Graph): number {
  const lastReader = new Map<Value, number>()
  for (const [at, node] of graph.nodes.entries()) for (const input of node.inputs) lastReader.set(owner(input), at)
  const outputs = new Set([...graph.outputs.values()].map(owner))
  const freed = new Map<number, number>()
  let live = 0
  let most = 0
  for (const [at, node] of graph.nodes.entries()) {
    for (const value of node.outputs) {
      if (owner(value) !== value || outputs.has(value) || isGiven(value)) continue
      const bytes = bytesOf(value)
      const end = lastReader.get(value) ?? at
      live += bytes
      freed.set(end, (freed.get(end) ?? 0) + bytes)
    }
    most = Math.max(most, live)
    live -= freed.get(at) ?? 0
  }
  return most
}
