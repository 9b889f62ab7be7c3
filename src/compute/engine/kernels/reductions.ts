import type { GraphBuilder } from '../builder.ts'
import type { Value } from '../graph.ts'
import { axesOf, type KernelRule, type KernelRules, listOf, oneHot, scalarLike } from './rule.ts'
import { padAlong, sliceAlong } from './window.ts'

/** Reductions of `x` over `axis`; for maximum and minimum, tfjs has another name for the attribute. */
const reduction =
  (op: string): KernelRule =>
  (build, { x }, { axis, reductionIndices, keepDims }) =>
    build.add(op, [x!], { axes: axesOf(axis ?? reductionIndices, x!.shape.length), keepDims: keepDims === true })

/** Reductions of booleans, as the minimum or maximum of 0 and 1. */
const ofBooleans =
  (op: string): KernelRule =>
  (build, { x }, { axis, keepDims }) => {
    const numbers = build.add('Cast', [x!], { to: 'float32' })
    const axes = axesOf(axis, x!.shape.length)
    return build.add('Cast', [build.add(op, [numbers], { axes, keepDims: keepDims === true })], { to: 'bool' })
  }

/** The first place of the largest or smallest value along an axis. ONNX's ArgMax returns int64, which GPUs lack. */
const extremePlace =
  (op: string): KernelRule =>
  (build, { x }, { axis }) => {
    const axes = axesOf(axis ?? 0, x!.shape.length)
    const length = x!.shape[axes[0]!]!
    const places = listOf(
      build,
      Float32Array.from({ length }, (_, i) => i),
      x!.shape.map((_, i) => (i === axes[0] ? length : 1)),
    )
    const found = build.add('Equal', [x!, build.add(op, [x!], { axes, keepDims: true })])
    const candidates = build.add('Where', [found, places, scalarLike(build, length - 1, places)])
    return build.add('Cast', [build.add('ReduceMin', [candidates], { axes, keepDims: false })], { to: 'int32' })
  }

export const reductionKernels: KernelRules = {
  All: ofBooleans('ReduceMin'),
  Any: ofBooleans('ReduceMax'),
  ArgMax: extremePlace('ReduceMax'),
  ArgMin: extremePlace('ReduceMin'),
  Max: reduction('ReduceMax'),
  // The mean of integers and booleans is a float32, for example in `tf.metrics.binaryAccuracy`.
  Mean: (build, { x }, attributes) =>
    reduction('ReduceMean')(
      build,
      { x: x!.dtype === 'float32' ? x! : build.add('Cast', [x!], { to: 'float32' }) },
      attributes,
    ),
  Min: reduction('ReduceMin'),
  Prod: reduction('ReduceProd'),
  Sum: reduction('ReduceSum'),
  Cumsum: (build, { x }, { axis, exclusive, reverse }) =>
    build.add('CumSum', [x!], {
      axis: axesOf(axis ?? 0, x!.shape.length)[0]!,
      exclusive: exclusive === true,
      reverse: reverse === true,
    }),
  Softmax: (build, { logits }, { dim }) =>
    build.add('Softmax', [logits!], { axis: axesOf(dim ?? -1, logits!.shape.length)[0]! }),
}

/** Counts the occurrences of 0 ... size - 1 along the last axis of integers [..., n], or sums their weights. */
const counts: KernelRule = (build, { x, weights }, { size, binaryOutput }) => {
  const marks = oneHot(build, x!, Number(size))
  const weighted = weights && weights.shape.length > 0 && !weights.shape.includes(0) && !binaryOutput
  const scale = weighted
    ? build.reshape(build.add('Cast', [weights], { to: 'float32' }), [...weights.shape, 1])
    : undefined
  const values = scale ? build.add('Mul', [marks, scale]) : marks
  const axes = [x!.shape.length - 1]
  const sum = build.add(binaryOutput ? 'ReduceMax' : 'ReduceSum', [values], { axes, keepDims: false })
  return build.add('Cast', [sum], { to: weights?.dtype ?? 'float32' })
}

/** Shifts elements by `distance` along `axis` and fills with ones; towards the start if `reverse`. */
function shifted(build: GraphBuilder, x: Value, axis: number, distance: number, reverse: boolean): Value {
  const left = x.shape[axis]! - distance
  const kept = sliceAlong(build, x, axis, reverse ? distance : 0, left)
  return padAlong(build, kept, axis, reverse ? 0 : distance, reverse ? distance : 0, 1)
}

/** A parallel scan (Hillis & Steele 1986): products of 1, 2, 4, ... neighbours, in log2(length) steps. */
const cumulativeProduct: KernelRule = (build, { x }, { axis, exclusive, reverse }) => {
  const along = axesOf(axis ?? 0, x!.shape.length)[0]!
  const back = reverse === true
  let products = exclusive ? shifted(build, x!, along, 1, back) : x!
  for (let distance = 1; distance < x!.shape[along]!; distance *= 2) {
    products = build.add('Mul', [products, shifted(build, products, along, distance, back)])
  }
  return products
}

/** The rules that translate tfjs's kernels for counts, searches, top-k and cumulative products into graph nodes. */
export const countingKernels: KernelRules = {
  Bincount: counts,
  Cumprod: cumulativeProduct,
  DenseBincount: counts,
  SearchSorted: (build, { sortedSequence, values }, { side }) => {
    const [batch, length] = sortedSequence!.shape as [number, number]
    const sorted = build.reshape(sortedSequence!, [batch, length, 1])
    const wanted = build.reshape(values!, [batch, 1, values!.shape[1]!])
    const before = build.add(side === 'right' ? 'LessOrEqual' : 'Less', [sorted, wanted])
    const number = build.add('Cast', [before], { to: 'int32' })
    return build.add('ReduceSum', [number], { axes: [1], keepDims: false })
  },
  TopK: (build, { x }, { k }) => {
    const [values, places] = build.addMany('TopK', [x!], { k: Number(k) })
    return [values!, build.add('Cast', [places!], { to: 'int32' })]
  },
}
