import { type Graph, sizeOf } from '../graph.ts'
import { rewrite } from './rewrite.ts'

/**
 * Replaces ScatterND by ScatterElements, in graphs for several threads. The gradient of an embedding adds rows at
 * repeated indices, and onnxruntime 1.30 adds the rows of a ScatterND concurrently without a lock, so updates can be
 * lost: in 7 of 100 runs with 1024 rows, 512 indices and 2 threads, and in none with one thread.
 *
 * ScatterElements adds them in the same order as a single thread, and takes ten times as long: 2.6 ms for the medium
 * GPT's embedding, in a step of 900 ms. Try ScatterND again when onnxruntime is upgraded.
 */
export function orderScatters(graph: Graph): Graph {
  return rewrite(graph, (node, [x, indices, updates], build) => {
    if (node.op !== 'ScatterRows') return undefined
    const { shape } = updates!
    const rows = build.reshape(updates!, [shape[0]!, sizeOf(shape.slice(1))])
    const everywhere = build.add('Expand', [indices!], { shape: rows.shape })
    const flat = build.reshape(x!, [x!.shape[0]!, rows.shape[1]!])
    return [build.reshape(build.add('ScatterElements', [flat, everywhere, rows]), x!.shape)]
  })
}
