import type { GraphBuilder } from '../builder.ts'
import { sizeOf, type Value } from '../graph.ts'
import { axesOf, dtypeOf, integers, type KernelRules, listOf, oneHot, scalarLike } from './rule.ts'

/** Gathers from x [batch, outer, length, inner] with separate indices for each batch, as rows of a single table. */
function gatherByBatch(build: GraphBuilder, x: Value, indices: Value, axis: number, batchRank: number): Value {
  const batch = sizeOf(x.shape.slice(0, batchRank))
  const [outer, length] = [x.shape.slice(batchRank, axis), x.shape[axis]!]
  const inner = x.shape.slice(axis + 1)
  const places = indices.shape.slice(batchRank)
  const split = build.reshape(x, [batch, sizeOf(outer), length, sizeOf(inner)])
  const table = build.reshape(build.add('Transpose', [split], { order: [0, 2, 1, 3] }), [
    batch * length,
    sizeOf(outer) * sizeOf(inner),
  ])
  const starts = listOf(
    build,
    Int32Array.from({ length: batch }, (_, i) => i * length),
    [batch, 1],
  )
  const rows = build.add('Add', [build.reshape(indices, [batch, sizeOf(places)]), starts])
  const gathered = build.reshape(build.add('Gather', [table, rows], { axis: 0 }), [
    batch,
    sizeOf(places),
    sizeOf(outer),
    sizeOf(inner),
  ])
  const ordered = build.add('Transpose', [gathered], { order: [0, 2, 1, 3] })
  return build.reshape(ordered, [...x.shape.slice(0, batchRank), ...outer, ...places, ...inner])
}

/** The rules that translate tfjs's kernels for indexing into graph nodes when a model is traced. */
export const indexingKernels: KernelRules = {
  GatherV2: (build, { x, indices }, { axis, batchDims }) => {
    const along = axesOf(axis ?? 0, x!.shape.length)[0]!
    const batch = Number(batchDims ?? 0)
    return batch > 0
      ? gatherByBatch(build, x!, indices!, along, batch)
      : build.add('Gather', [x!, indices!], { axis: along })
  },
  GatherNd: (build, { params, indices }) =>
    build.add('GatherND', [params!, build.add('Cast', [indices!], { to: 'int64' })]),
  OneHot: (build, { indices }, { depth, onValue, offValue, dtype }) => {
    const marks = oneHot(build, indices!, Number(depth))
    const [on, off] = [Number(onValue ?? 1), Number(offValue ?? 0)]
    const scaled = build.add('Mul', [marks, scalarLike(build, on - off, marks)])
    const values = build.add('Add', [scaled, scalarLike(build, off, marks)])
    return build.add('Cast', [values], { to: dtypeOf(dtype ?? 'float32') })
  },
  UnsortedSegmentSum: (build, { x, segmentIds }, { numSegments }) => {
    const rows = sizeOf(segmentIds!.shape)
    const ids = build.add('Cast', [build.reshape(segmentIds!, [rows, 1])], { to: 'int64' })
    const inner = x!.shape.slice(segmentIds!.shape.length)
    const zeros = build.fill(0, { shape: [Number(numSegments), ...inner], dtype: x!.dtype })
    return build.add('ScatterRows', [zeros, ids, build.reshape(x!, [rows, ...inner])])
  },
}

/** Row numbers [n, 1] for indices [..., k] into the first k axes of `shape`, and the number of rows. */
function rowsOf(build: GraphBuilder, indices: Value, shape: readonly number[]): { places: Value; rows: number } {
  const depth = indices.shape.at(-1)!
  const strides = Int32Array.from({ length: depth }, (_, axis) => sizeOf(shape.slice(axis + 1, depth)))
  const scaled = build.add('Mul', [
    build.reshape(indices, [sizeOf(indices.shape) / depth, depth]),
    listOf(build, strides, [depth]),
  ])
  const flat = build.add('ReduceSum', [scaled], { axes: [1], keepDims: true })
  return { places: build.add('Cast', [flat], { to: 'int64' }), rows: sizeOf(shape.slice(0, depth)) }
}

/** Applies `op` with `updates` [..., ...rest] to the rows of `x` at `indices` [..., k] into its first k axes. */
function scatter(build: GraphBuilder, op: string, x: Value, indices: Value, updates: Value): Value {
  const { places, rows } = rowsOf(build, indices, x.shape)
  const width = sizeOf(x.shape) / rows
  const flat = build.reshape(x, [rows, width])
  const values = build.reshape(updates, [places.shape[0]!, width])
  return build.reshape(build.add(op, [flat, places, values]), x.shape)
}

/** The rules that translate tfjs's kernels for scattering into graph nodes when a model is traced. */
export const scatterKernels: KernelRules = {
  ScatterNd: (build, { indices, updates }, { shape }) => {
    const zeros = build.fill(0, { shape: integers(shape), dtype: updates!.dtype })
    return scatter(build, 'ScatterRows', zeros, indices!, updates!)
  },
  SparseToDense: (build, { sparseIndices, sparseValues, defaultValue }, { outputShape }) => {
    const shape = integers(outputShape)
    const indices = build.reshape(sparseIndices!, [sizeOf(sparseIndices!.shape) / shape.length, shape.length])
    const count = indices.shape[0]!
    const values =
      sparseValues!.shape.length === 0 ? build.add('Expand', [sparseValues!], { shape: [count] }) : sparseValues!
    return scatter(build, 'AssignRows', build.add('Expand', [defaultValue!], { shape }), indices, values)
  },
  TensorScatterUpdate: (build, { tensor, indices, updates }) =>
    scatter(build, 'AssignRows', tensor!, indices!, updates!),
}
