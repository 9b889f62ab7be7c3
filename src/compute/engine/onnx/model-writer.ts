import { COPY_BARRIER } from '../run-in-place.ts'
import { encodeMessage } from './encode-message.ts'
import { attributeType, elementType, INTERMEDIATE_REPRESENTATION, OPERATOR_SET } from './schema.ts'

/** A length, or the name of one that each run chooses. */
export type Dimension = number | string

type Branch = { graph: object }

type Values = Float32Array | Int32Array | BigInt64Array | Uint8Array

type WrittenAttribute = number | readonly number[] | { float: number } | { graph: object }

/** Operators of ONNX Runtime beside those of ai.onnx. */
const CONTRIBUTED = new Set([
  'DynamicQuantizeMatMul',
  'FastGelu',
  'FusedMatMul',
  'GroupQueryAttention',
  'MatMulNBits',
  'QuickGelu',
  'SkipLayerNormalization',
  'SkipSimplifiedLayerNormalization',
])

/**
 * Writes an ONNX model operator by operator, for graphs that no trace can give: with axes of any length, or operators on quantised
 * weights. All outputs are written to given memory: see `runInPlace`.
 */
export class ModelWriter {
  #nodes: object[] = [{ op_type: 'SequenceEmpty', output: [COPY_BARRIER] }]
  /** How many results have been given a generated name. */
  #named = 0
  readonly #constants = new Map<string, object>()
  readonly #inputs: object[] = []
  readonly #outputs: object[] = [
    {
      name: COPY_BARRIER,
      type: { sequence_type: { elem_type: { tensor_type: { elem_type: elementType.float32 } } } },
    },
  ]

  input(name: string, dtype: 'float32' | 'int32', shape: readonly Dimension[]): string {
    this.#inputs.push(valueInfo(name, dtype, shape))
    return name
  }

  /** Names the output of an operator. */
  output(name: string, shape: readonly Dimension[]): string {
    this.#outputs.push(valueInfo(name, 'float32', shape))
    return name
  }

  /** Adds a constant, which is stored once for each name. */
  constant(name: string, values: Values, shape: readonly number[] = [values.length]): string {
    const { buffer, byteOffset, byteLength } = values
    this.#constants.set(name, {
      name,
      dims: shape,
      data_type: elementType[dtypeOf(values)],
      raw_data: new Uint8Array(buffer, byteOffset, byteLength),
    })
    return name
  }

  /** A constant that the runtime maps from a file in the session's `weightsFolder`. */
  external(
    name: string,
    dtype: 'float32' | 'uint8',
    shape: readonly number[],
    place: { location: string; offset: number; length: number },
  ): string {
    const external_data = Object.entries(place).map(([key, value]) => ({ key, value: String(value) }))
    this.#constants.set(name, { name, dims: shape, data_type: elementType[dtype], external_data, data_location: 1 })
    return name
  }

  /** A list of int64, such as a shape. */
  list(values: readonly number[]): string {
    return this.constant(`[${values}]`, BigInt64Array.from(values, BigInt))
  }

  /** Appends an operator, and returns its first output. @param inputs their names; '' leaves out an optional one */
  add(op: string, inputs: readonly string[], attributes: Readonly<Record<string, WrittenAttribute>> = {}): string {
    return this.addMany(op, inputs, [`%${this.#named++}`], attributes)[0]!
  }

  /** Appends an operator with several outputs. @param outputs their names; '' leaves out an optional one */
  addMany<Names extends readonly string[]>(
    op: string,
    inputs: readonly string[],
    outputs: Names,
    attributes: Readonly<Record<string, WrittenAttribute>> = {},
  ): Names {
    this.#nodes.push({
      op_type: op,
      domain: CONTRIBUTED.has(op) ? 'com.microsoft' : '',
      input: inputs,
      output: outputs,
      attribute: Object.entries(attributes).map(([name, value]) => attribute(name, value)),
    })
    return outputs
  }

  /**
   * Appends a choice: each run computes one of two graphs, which may read all that was added before.
   * @param condition a boolean scalar
   * @param graphs append their operators, and return float32 tensors, as many as there are outputs
   */
  addChoice<Names extends readonly string[]>(
    condition: string,
    graphs: readonly [() => readonly string[], () => readonly string[]],
    outputs: Names,
  ): Names {
    const [then_branch, else_branch] = graphs.map(add => ({ graph: this.#graphOf(add) })) as [Branch, Branch]
    return this.addMany('If', [condition], outputs, { then_branch, else_branch })
  }

  #graphOf(add: () => readonly string[]): object {
    const around = this.#nodes
    this.#nodes = []
    const output = add().map(name => valueInfo(name, 'float32'))
    const graph = { name: 'branch', node: this.#nodes, output }
    this.#nodes = around
    return graph
  }

  bytes(): Uint8Array {
    const graph = {
      name: 'model',
      node: this.#nodes,
      initializer: [...this.#constants.values()],
      input: this.#inputs,
      output: this.#outputs,
    }
    const sets = [
      { domain: '', version: OPERATOR_SET },
      { domain: 'com.microsoft', version: 1 },
    ]
    const described = { ir_version: INTERMEDIATE_REPRESENTATION, producer_name: 'murmuration' }
    return encodeMessage('Model', { ...described, graph, opset_import: sets })
  }
}

function dtypeOf(values: Values): keyof typeof elementType {
  if (values instanceof Float32Array) return 'float32'
  if (values instanceof Int32Array) return 'int32'
  return values instanceof Uint8Array ? 'uint8' : 'int64'
}

/** Describes an input or output. @param shape is left out if it is not known */
function valueInfo(name: string, dtype: 'float32' | 'int32', shape?: readonly Dimension[]): object {
  const dim = shape?.map(size => (typeof size === 'string' ? { dim_param: size } : { dim_value: size }))
  return { name, type: { tensor_type: { elem_type: elementType[dtype], shape: dim && { dim } } } }
}

function attribute(name: string, value: WrittenAttribute): object {
  if (typeof value === 'number') return { name, type: attributeType.int, i: value }
  if ('graph' in value) return { name, type: attributeType.graph, g: value.graph }
  return 'float' in value
    ? { name, type: attributeType.float, f: value.float }
    : { name, type: attributeType.ints, ints: value }
}
