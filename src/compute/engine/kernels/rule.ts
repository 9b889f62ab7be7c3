import type { GraphBuilder } from '../builder.ts'
import { type Attribute, type DataType, sizeOf, type Value } from '../graph.ts'

/** Translates a tfjs kernel: appends nodes to the graph and returns the values of its outputs. */
export type KernelRule = (
  build: GraphBuilder,
  inputs: Readonly<Record<string, Value>>,
  attributes: KernelAttributes,
) => Value | readonly Value[]

export type KernelRules = Readonly<Record<string, KernelRule>>

/** tfjs's own attributes of a kernel: plain data whose keys depend on the kernel. */
export type KernelAttributes = Readonly<Record<string, Attribute | readonly (readonly number[])[] | undefined>>

/** Normalises tfjs's axes (one, several, negative, or none for all) to a sorted list of axes >= 0. */
export function axesOf(given: unknown, rank: number): number[] {
  const axes = given === undefined || given === null ? Array.from({ length: rank }, (_, axis) => axis) : [given].flat()
  return axes.map(axis => (Number(axis) + rank) % Math.max(rank, 1)).sort((a, b) => a - b)
}

export const integers = (value: unknown): readonly number[] => value as readonly number[]

/** Converts tfjs's dtype to the graph's. Kernels are never called with strings or complex numbers. */
export const dtypeOf = (value: unknown): DataType => value as DataType

/** A scalar constant of the same type as `like`, for broadcasting. */
export const scalarLike = (build: GraphBuilder, value: number, like: Value): Value =>
  build.fill(value, { shape: [], dtype: like.dtype })

/** A constant of given elements. */
export const listOf = (build: GraphBuilder, data: Float32Array | Int32Array, shape: readonly number[]): Value =>
  build.constant(data, { shape, dtype: data instanceof Int32Array ? 'int32' : 'float32' })

/** One-hot vectors of integers, as float32 [..., depth]: a comparison with 0, 1, 2, ... Others have no 1. */
export function oneHot(build: GraphBuilder, places: Value, depth: number): Value {
  const classes = listOf(
    build,
    Int32Array.from({ length: depth }, (_, i) => i),
    [depth],
  )
  const equal = build.add('Equal', [build.reshape(places, [...places.shape, 1]), classes])
  return build.add('Cast', [equal], { to: 'float32' })
}

/** Broadcasts to `shape`. tfjs expresses this as repetitions of axes of size one. */
export const expandTo = (build: GraphBuilder, value: Value, shape: readonly number[]): Value =>
  sizeOf(value.shape) === sizeOf(shape) ? build.reshape(value, shape) : build.add('Expand', [value], { shape })
