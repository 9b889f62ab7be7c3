import { type Graph, sizeOf, swapsLastAxes, type Value } from '../graph.ts'
import { rewrite } from './rewrite.ts'

/** Merges transpositions into matrix products: onnxruntime transposes while it packs the factors. */
export function fuseTransposes(graph: Graph): Graph {
  return rewrite(graph, (node, inputs, build) => {
    if (node.op !== 'MatMul' || !inputs.some(input => swapsLastAxes(input.node))) return undefined
    const [a, b] = inputs as [Value, Value]
    const { transposeA, transposeB } = node.attributes
    return [
      build.add('MatMul', [untransposed(a), untransposed(b)], {
        ...node.attributes,
        transposeA: transposeA !== swapsLastAxes(a.node),
        transposeB: transposeB !== swapsLastAxes(b.node),
      }),
    ]
  })
}

/**
 * Transposes the left factor of a product A' B before it, where it is one matrix: onnxruntime's CPU provider would
 * transpose A again for every 128 columns of B. (B' A)' is the same, and is used if its two transpositions are smaller.
 */
export function transposeLeftFactors(graph: Graph): Graph {
  return rewrite(graph, ({ op, attributes, outputs }, inputs, build) => {
    const [a, b] = inputs as [Value, Value]
    if (op !== 'MatMul' || !attributes.transposeA || attributes.transposeB || a.shape.length > 2) return undefined
    const turned = (value: Value) => build.add('Transpose', [value], { order: [1, 0] })
    const plain = { ...attributes, transposeA: false }
    return b.shape.length === 2 && sizeOf(b.shape) + sizeOf(outputs[0]!.shape) < sizeOf(a.shape)
      ? [turned(build.add('MatMul', [turned(b), a], plain))]
      : [build.add('MatMul', [turned(a), b], plain)]
  })
}

/**
 * Does what `transposeLeftFactors` does for a stack of matrices, as in the gradients of attention: onnxruntime would
 * transpose each one a value at a time.
 */
export function transposeLeftStacks(graph: Graph): Graph {
  return rewrite(graph, ({ op, attributes }, [a, b], build) => {
    if (op !== 'MatMul' || !attributes.transposeA || a!.shape.length < 3) return undefined
    const axes = [...a!.shape.keys()]
    const turned = build.add('Transpose', [a!], { order: [...axes.slice(0, -2), ...axes.slice(-2).reverse()] })
    return [build.add('MatMul', [turned, b!], { ...attributes, transposeA: false })]
  })
}

const untransposed = (value: Value): Value => (swapsLastAxes(value.node) ? value.node.inputs[0]! : value)
