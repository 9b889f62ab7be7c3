import { rawBytes } from '../../../core/bytes/raw-bytes.ts'
import {
  allElements,
  type ConstantData,
  type DataType,
  type Graph,
  graphInputs,
  type Node,
  sizeOf,
  typedArray,
  type Value,
} from '../graph.ts'
import { encodeMessage } from './encode-message.ts'
import { type Lowered, lower, type TypedList } from './lower.ts'
import { attributeType, elementType, INTERMEDIATE_REPRESENTATION, OPERATOR_SET } from './schema.ts'
import type { SymbolicAxes } from './symbolic-batch.ts'

/**
 * The fewest elements of a value with an anchor. Smaller ones stay in the cache anyway, and an anchor costs a
 * microsecond.
 */
const LEAST_VALUES = 16_384

/**
 * The values that need an anchor, so that onnxruntime runs a graph in the order of its nodes. An anchor is a node that reads a value and
 * whose own result nothing reads.
 *
 * onnxruntime ignores the order of a file. It begins with the last node whose result nothing reads, runs what that one needs, and goes on
 * with the one before. It would compute the gradients of all weights after the whole backward pass, from values that have left the caches
 * and that take memory until then.
 * @returns the values in the order of their computation; their anchors belong at the end of the file, in reverse
 */
export function anchoredValues({ nodes, outputs }: Graph): Value[] {
  const results = new Set([...outputs.values()].map(({ node }) => node))
  const steps = nodes.filter(({ op }) => op !== 'Input' && op !== 'Constant')
  // A node that the next one reads needs none, and onnxruntime may then fuse the two.
  const endsChain = (node: Node, i: number) => !steps[i + 1]?.inputs.some(input => input.node === node)
  return steps
    .filter((node, i) => results.has(node) || (isLarge(node) && endsChain(node, i)))
    .map(({ outputs }) => outputs[0]!)
}

const isLarge = ({ inputs, outputs }: Node): boolean =>
  [...inputs, ...outputs].some(({ shape }) => sizeOf(shape) >= LEAST_VALUES)

export interface SerializeInit {
  /** Values of inputs that are stored in the file. @default none */
  initializers?: Readonly<Record<string, ConstantData>>
  /** Axes of inputs and outputs with a symbolic length, and its name. @default none */
  symbolic?: { name: string; axes: SymbolicAxes }
  producerVersion?: string
  /** Metadata for readers. @default none */
  metadata?: Readonly<Record<string, string>>
  /**
   * The name of an additional first output, an empty sequence. It stops onnxruntime-node from copying the outputs that
   * follow it: see `COPY_BARRIER`. @default none
   */
  sequence?: string
  /** Whether to add nodes that make onnxruntime's CPU provider keep the order of the graph. @default false */
  ordered?: boolean
  /** Whether to reject operators outside the ai.onnx domain. @default false */
  plain?: boolean
}

/**
 * Serialises the graph as an ONNX ModelProto. Values are named after their ids; inputs and outputs keep their names.
 * @throws Error if only ai.onnx is allowed and the graph uses another domain
 */
export function serialize(graph: Graph, init: SerializeInit = {}): Uint8Array {
  return new Serializer(graph, init).bytes()
}

class Serializer {
  readonly #graph: Graph
  readonly #names = new Map<Value, string>()
  readonly #initializers: object[] = []
  readonly #lists = new Set<string>()

  readonly #init: SerializeInit

  constructor(graph: Graph, init: SerializeInit) {
    this.#graph = graph
    this.#init = init
  }

  bytes(): Uint8Array {
    const { initializers = {}, metadata = {}, sequence, ordered = false, plain = false } = this.#init
    for (const { name, value } of graphInputs(this.#graph)) {
      this.#names.set(value, name)
      if (initializers[name]) this.#initializers.push(tensor(name, value, initializers[name]))
    }
    const inputs = graphInputs(this.#graph).filter(({ name }) => !initializers[name])
    const aliases: object[] = []
    for (const [name, value] of this.#graph.outputs) {
      // An output that is also an input, a constant or another output needs a node of its own.
      if (this.#names.has(value) || value.node.op === 'Constant') {
        aliases.push({ op_type: 'Identity', input: [this.#name(value)], output: [name] })
      } else this.#names.set(value, name)
    }
    const node = this.#graph.nodes.flatMap(each => this.#node(each))
    const output = [...this.#graph.outputs].map(([name, value]) => this.#valueInfo(name, value))
    if (sequence) {
      node.push({ op_type: 'SequenceEmpty', output: [sequence] })
      output.unshift({
        name: sequence,
        type: { sequence_type: { elem_type: { tensor_type: { elem_type: elementType.float32 } } } },
      })
    }
    return encodeMessage('Model', {
      ir_version: INTERMEDIATE_REPRESENTATION,
      producer_name: 'murmuration',
      producer_version: this.#init.producerVersion,
      opset_import: [
        { domain: '', version: OPERATOR_SET },
        ...(plain ? [] : [{ domain: 'com.microsoft', version: 1 }]),
      ],
      metadata_props: Object.entries(metadata).map(([key, value]) => ({ key, value })),
      graph: {
        name: 'model',
        node: [...node, ...aliases, ...(ordered ? this.#anchors() : [])],
        initializer: this.#initializers,
        input: inputs.map(({ name, value }) => this.#valueInfo(name, value)),
        output,
      },
    })
  }

  #name(value: Value): string {
    return this.#names.get(value) ?? `%${value.id}`
  }

  #node(node: Node): object[] {
    if (node.op === 'Input') return []
    if (node.data) {
      this.#initializers.push(tensor(this.#name(node.outputs[0]!), node.outputs[0]!, node.data))
      return []
    }
    const lowered = lower(node)
    if (this.#init.plain && lowered.domain !== '') {
      throw new Error(`Expected operators of ai.onnx alone, got ${lowered.domain}.${lowered.op}`)
    }
    return [
      {
        op_type: lowered.op,
        domain: lowered.domain,
        input: [...node.inputs.map(input => this.#name(input)), ...lowered.constants.map(list => this.#list(list))],
        output: node.outputs.map(output => this.#name(output)),
        attribute: Object.entries(lowered.attributes).map(([name, value]) => attribute(name, value)),
      },
    ]
  }

  /**
   * Returns nodes whose results nothing reads. onnxruntime works through such nodes from the last to the first, and
   * computes what each needs, so listing them in reverse makes it follow the graph's order.
   */
  #anchors(): object[] {
    return anchoredValues(this.#graph)
      .toReversed()
      .map(value => ({ op_type: 'Size', input: [this.#name(value)], output: [`anchor/${value.id}`] }))
  }

  #valueInfo(name: string, value: Value): object {
    const { name: open, axes } = this.#init.symbolic ?? {}
    const dimension = (size: number, axis: number) =>
      axes?.get(name)?.includes(axis) ? { dim_param: open } : { dim_value: size }
    const shape = { dim: value.shape.map(dimension) }
    return { name, type: { tensor_type: { elem_type: elementType[value.dtype], shape } } }
  }

  /** The name of a constant list; equal ones are written once. */
  #list(list: readonly number[] | TypedList): string {
    const { values, dtype } = 'dtype' in list ? list : { values: list, dtype: 'int64' as const }
    const name = `${dtype}[${values}]`
    if (!this.#lists.has(name)) {
      this.#lists.add(name)
      this.#initializers.push(tensor(name, { shape: [values.length], dtype }, typedArray(values, dtype)))
    }
    return name
  }
}

function tensor(name: string, type: { shape: readonly number[]; dtype: DataType }, data: ConstantData): object {
  return {
    name,
    dims: type.shape,
    data_type: elementType[type.dtype],
    raw_data: rawBytes(allElements(data, sizeOf(type.shape))),
  }
}

function attribute(name: string, value: Lowered['attributes'][string]): object {
  if (typeof value === 'number') return { name, type: attributeType.int, i: value }
  if ('float' in value) return { name, type: attributeType.float, f: value.float }
  if ('text' in value) return { name, type: attributeType.string, s: new TextEncoder().encode(value.text) }
  return { name, type: attributeType.ints, ints: value }
}
