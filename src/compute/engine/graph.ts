/**
 * The intermediate representation between a tfjs trace and an ONNX model: a directed acyclic graph of typed values.
 * Operators have ONNX names and semantics, except that all static parameters (axes, shapes, permutations) are
 * attributes and that `MatMul` has `transposeA` and `transposeB`; `onnx/lower.ts` converts them to ONNX. Graphs are
 * immutable: a pass builds a new one.
 */
export type DataType = 'float32' | 'float16' | 'int32' | 'int64' | 'bool'

export interface TensorType {
  readonly shape: readonly number[]
  readonly dtype: DataType
}

/** Data of a constant: all its elements, or a single one if all are equal. */
export type ConstantData = Float32Array | Int32Array | BigInt64Array | Uint8Array

export type Attribute = number | string | boolean | readonly number[]
export type Attributes = Readonly<Record<string, Attribute>>

export interface Node {
  readonly op: string
  readonly inputs: readonly Value[]
  readonly attributes: Attributes
  readonly outputs: readonly Value[]
  /** The elements, if the operator is `Constant`. */
  readonly data?: ConstantData
}

export interface Value extends TensorType {
  /** An id that is unique in the value's graph, and increases along the nodes. */
  readonly id: number
  readonly node: Node
}

export interface Graph {
  /** The nodes in topological order: every node comes after the nodes whose values it reads. */
  readonly nodes: readonly Node[]
  readonly outputs: ReadonlyMap<string, Value>
}

export const sizeOf = (shape: readonly number[]): number => shape.reduce((product, size) => product * size, 1)

const elementBytes: Readonly<Record<DataType, number>> = { float32: 4, float16: 2, int32: 4, int64: 8, bool: 1 }

export const bytesOf = ({ shape, dtype }: TensorType): number => sizeOf(shape) * elementBytes[dtype]

/** The value whose memory this one shares. */
export const owner = (value: Value): Value => (value.node.op === 'Reshape' ? owner(value.node.inputs[0]!) : value)

/** Whether a value is an input or a constant, which no operation computes. */
export const isGiven = ({ node }: Value): boolean => node.op === 'Input' || node.op === 'Constant'

export const sameShape = (a: readonly number[], b: readonly number[]): boolean =>
  a.length === b.length && a.every((size, axis) => size === b[axis])

/** The only element of a constant whose elements are all equal; undefined for every other value. */
export function uniformValue(value: Value): number | undefined {
  return value.node.data?.length === 1 ? Number(value.node.data[0]) : undefined
}

/** The graph's inputs, in the order in which they were declared. */
export function graphInputs(graph: Graph): { name: string; value: Value }[] {
  return graph.nodes
    .filter(node => node.op === 'Input')
    .map(node => ({ name: String(node.attributes.name), value: node.outputs[0]! }))
}

/** Whether a node transposes matrices of float32, and leaves the axes before them as they are. */
export function swapsLastAxes({ op, attributes, outputs }: Node): boolean {
  if (op !== 'Transpose' || outputs[0]!.dtype !== 'float32') return false
  const order = attributes.order as readonly number[]
  const rank = order.length
  return order.every((from, axis) => from === (axis < rank - 2 ? axis : 2 * rank - 3 - axis))
}

/** Converts numbers to the typed array of a type; booleans are 0 and 1. */
export function typedArray(values: Iterable<number>, dtype: DataType): ConstantData {
  switch (dtype) {
    case 'float32':
      return Float32Array.from(values)
    case 'float16':
      throw new TypeError('float16 is internal to the graph: constants are float32 and cast')
    case 'int32':
      return Int32Array.from(values)
    case 'int64':
      return BigInt64Array.from(values, BigInt)
    case 'bool':
      return Uint8Array.from(values)
  }
}

/** The memory of a tensor within a buffer. */
export function arrayOf({ shape, dtype }: TensorType, buffer: ArrayBufferLike, byteOffset: number): ConstantData {
  const make = typedArray([], dtype).constructor as new (of: ArrayBufferLike, at: number, size: number) => ConstantData
  return new make(buffer, byteOffset, sizeOf(shape))
}

export const zerosOf = (type: TensorType): ConstantData => arrayOf(type, new ArrayBuffer(bytesOf(type)), 0)

/** The data of a constant, with a single element repeated. */
export function allElements(data: ConstantData, size: number): ConstantData {
  if (data.length === size) return data
  if (data instanceof BigInt64Array) return new BigInt64Array(size).fill(data[0]!)
  const make = data.constructor as new (size: number) => Float32Array | Int32Array | Uint8Array
  return new make(size).fill(data[0] as number)
}
