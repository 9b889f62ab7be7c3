import type { GraphBuilder } from '../builder.ts'
import { type Graph, sizeOf, type Value } from '../graph.ts'
import { rewrite } from './rewrite.ts'

/** Values in 4 KiB. Addresses that are a multiple of this apart compete for one set of the first-level cache. */
const CACHE_WAY = 1024
const CACHE_LINE = 16
/** Rows and columns of the smallest result that is padded: with 128 the copies took longer than they saved, with 384 they paid. */
const LEAST_SIDE = 256
/** Values of the largest factor that is copied. The logits of a large vocabulary would add too much to a step's memory. */
const MOST_VALUES = 2 ** 23

/**
 * Appends zeros to the inner axis of a product if the rows of its left factor are a multiple of 4 KiB long, as in the gradient of
 * every weight with 1,024 tokens in a batch. With AVX-512, onnxruntime reads twelve such rows in turns, and a set of the cache holds
 * eight: the product takes a tenth longer, and at times half as long again on a shared machine.
 */
export function padProducts(graph: Graph): Graph {
  return rewrite(graph, ({ op, attributes, outputs }, inputs, build) => {
    if (op !== 'MatMul' || inputs.some(({ shape }) => shape.length !== 2)) return undefined
    const [a, b] = inputs as [Value, Value]
    const pays =
      Math.min(...outputs[0]!.shape) >= LEAST_SIDE && inputs.every(({ shape }) => sizeOf(shape) <= MOST_VALUES)
    const inner = attributes.transposeA ? 0 : 1
    if (a.shape[inner]! % CACHE_WAY !== 0 || !pays) return undefined
    return [build.add('MatMul', [padded(a, inner, build), padded(b, attributes.transposeB ? 1 : 0, build)], attributes)]
  })
}

const padded = (matrix: Value, axis: number, build: GraphBuilder): Value =>
  build.add('Pad', [matrix], { before: [0, 0], after: [0, 0].with(axis, CACHE_LINE), value: 0 })
