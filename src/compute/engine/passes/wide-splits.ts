import type { Graph } from '../graph.ts'
import { rewrite } from './rewrite.ts'

/** The most outputs of a split: WebGPU guarantees a shader eight storage buffers, and the input takes one. */
const MOST_OUTPUTS = 7

/** Replaces a split with more outputs than a shader can write by one slice for each. */
export function sliceWideSplits(graph: Graph): Graph {
  return rewrite(graph, ({ op, attributes, outputs }, inputs, build) => {
    if (op !== 'Split' || outputs.length <= MOST_OUTPUTS) return undefined
    const axis = Number(attributes.axis)
    let start = 0
    return outputs.map(({ shape }) => {
      const starts = shape.map((_, each) => (each === axis ? start : 0))
      start += shape[axis]!
      return build.add('Slice', inputs, { starts, sizes: shape, steps: shape.map(() => 1) })
    })
  })
}
