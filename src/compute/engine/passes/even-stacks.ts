import { type Graph, sameShape, sizeOf, type Value } from '../graph.ts'
import { type Pass, rewrite } from './rewrite.ts'

/** The fewest rows of a product that is halved. Each half packs the right factor again, which must pay. */
const LEAST_ROWS = 256

/**
 * Returns a pass that halves the products of a short stack, where the threads can then share them evenly. onnxruntime
 * gives each product of a stack to one thread, so three KV heads on two threads take as long as four.
 */
export function evenStacks(threads: number): Pass {
  return function halveProducts(graph: Graph): Graph {
    return rewrite(graph, ({ op, attributes, outputs }, inputs, build) => {
      if (op !== 'MatMul' || attributes.transposeA) return undefined
      const [a, b] = inputs as [Value, Value]
      const count = sizeOf(a.shape.slice(0, -2))
      const [rows, inner] = a.shape.slice(-2) as [number, number]
      const pays = [1.5, 2.5].includes(count / threads) && rows >= LEAST_ROWS && rows % 2 === 0
      if (!pays || !sameShape(a.shape.slice(0, -2), b.shape.slice(0, -2))) return undefined
      const factors = [
        build.reshape(a, [count, 2, rows / 2, inner]),
        build.reshape(b, [count, 1, ...b.shape.slice(-2)]),
      ]
      return [build.reshape(build.add('MatMul', factors, attributes), outputs[0]!.shape)]
    })
  }
}
