import type { Attributes, DataType, Node } from '../graph.ts'
import { elementType } from './schema.ts'

/** The ONNX form of a node: static parameters become attributes or constant inputs. */
export interface Lowered {
  op: string
  /** The operator's domain; an empty string means ai.onnx. */
  domain: string
  /** Constant inputs after the node's own: lists of int64 unless typed otherwise. */
  constants: readonly (readonly number[] | TypedList)[]
  /** Integers and lists of them; floats are wrapped to distinguish them. */
  attributes: Readonly<Record<string, number | readonly number[] | { float: number } | { text: string }>>
}

export interface TypedList {
  values: readonly number[]
  dtype: DataType
}

type Lowering = (node: Node) => Partial<Lowered>

const list = (attributes: Attributes, name: string) => attributes[name] as readonly number[]
const flag = (value: unknown) => (value ? 1 : 0)

/** Lowers a reduction. One over no axes leaves every value as it is, where by default ONNX would reduce all axes. */
const reduction: Lowering = ({ attributes }) => {
  const axes = list(attributes, 'axes')
  const none: Lowered['attributes'] = axes.length === 0 ? { noop_with_empty_axes: 1 } : {}
  return { constants: [axes], attributes: { keepdims: flag(attributes.keepDims), ...none } }
}

const withAxis: Lowering = ({ attributes }) => ({ attributes: { axis: Number(attributes.axis) } })

/** MatMul without transposed factors; otherwise onnxruntime's FusedMatMul, which transposes while it packs. */
const matMul: Lowering = ({ attributes: { transposeA, transposeB } }) =>
  transposeA || transposeB
    ? {
        op: 'FusedMatMul',
        domain: 'com.microsoft',
        attributes: { transA: flag(transposeA), transB: flag(transposeB) },
      }
    : {}

const slice: Lowering = ({ attributes }) => {
  const starts = list(attributes, 'starts')
  const steps = list(attributes, 'steps')
  const sizes = list(attributes, 'sizes')
  // A backward slice that includes the first element: ONNX clamps a very negative end to the position before it.
  const ends = starts.map((start, axis) => {
    const end = start + sizes[axis]! * steps[axis]!
    return end < 0 ? -(2 ** 31) : end
  })
  return { constants: [starts, ends, starts.map((_, axis) => axis), steps] }
}

/** Operators with a window that slides over the spatial axes. */
const window = ({ attributes }: Node) => ({
  strides: list(attributes, 'strides'),
  dilations: list(attributes, 'dilations'),
  pads: [...list(attributes, 'before'), ...list(attributes, 'after')],
})

const lowerings: Readonly<Record<string, Lowering>> = {
  AssignRows: () => ({ op: 'ScatterND' }),
  Cast: ({ attributes }) => ({ attributes: { to: elementType[attributes.to as DataType] } }),
  Concat: withAxis,
  Conv: node => ({ attributes: { ...window(node), group: Number(node.attributes.group) } }),
  ConvTranspose: node => ({
    attributes: {
      ...window(node),
      output_padding: list(node.attributes, 'extra'),
      group: Number(node.attributes.group),
    },
  }),
  CumSum: ({ attributes }) => ({
    constants: [[Number(attributes.axis)]],
    attributes: { exclusive: flag(attributes.exclusive), reverse: flag(attributes.reverse) },
  }),
  Expand: ({ attributes }) => ({ constants: [list(attributes, 'shape')] }),
  Gather: withAxis,
  LeakyRelu: ({ attributes }) => ({ attributes: { alpha: { float: Number(attributes.alpha) } } }),
  MatMul: matMul,
  Mod: ({ inputs }) => ({ attributes: { fmod: flag(inputs[0]!.dtype === 'float32') } }),
  Pad: ({ attributes, inputs }) => ({
    constants: [
      [...list(attributes, 'before'), ...list(attributes, 'after')],
      { values: [Number(attributes.value)], dtype: inputs[0]!.dtype },
    ],
  }),
  ReduceMax: reduction,
  ReduceMean: reduction,
  ReduceMin: reduction,
  ReduceProd: reduction,
  ReduceSum: reduction,
  Reshape: ({ attributes }) => ({ constants: [list(attributes, 'shape')] }),
  ScatterElements: () => ({ attributes: { axis: 0, reduction: { text: 'add' } } }),
  ScatterRows: () => ({ op: 'ScatterND', attributes: { reduction: { text: 'add' } } }),
  Slice: slice,
  Softmax: withAxis,
  Split: ({ attributes }) => ({
    constants: [list(attributes, 'sizes')],
    attributes: { axis: Number(attributes.axis) },
  }),
  Tile: ({ attributes }) => ({ constants: [list(attributes, 'repeats')] }),
  TopK: ({ attributes }) => ({ constants: [[Number(attributes.k)]], attributes: { axis: -1 } }),
  Transpose: ({ attributes }) => ({ attributes: { perm: list(attributes, 'order') } }),
}

/** Converts a node of the engine's graph to its ONNX form. */
export function lower(node: Node): Lowered {
  return { op: node.op, domain: '', constants: [], attributes: {}, ...lowerings[node.op]?.(node) }
}
