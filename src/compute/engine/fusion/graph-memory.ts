import { copyBytes } from '../../../core/bytes/copy-bytes.ts'
import { rawBytes } from '../../../core/bytes/raw-bytes.ts'
import {
  allElements,
  arrayOf,
  type ConstantData,
  type Graph,
  graphInputs,
  isGiven,
  owner,
  sizeOf,
  type Value,
  zerosOf,
} from '../graph.ts'
import { requireSize } from '../host-tensor.ts'
import { type Bindings, type Elements, requireInputs } from '../session.ts'
import type { MemoryPlan } from './memory-plan.ts'

/**
 * The memory of the values that a graph's parts share. That of an input or output is the caller's, unless a loop uses it: WebAssembly
 * reaches only the workspace, so the value is copied.
 */
export class GraphMemory {
  /** Memory for the inputs that are not bound. */
  readonly #inputs = new Map<string, [Value, ConstantData]>()
  /** Memory for the outputs that are not bound. */
  readonly #outputs = new Map<string, ConstantData>()
  readonly #values = new Map<Value, ConstantData>()
  /** What is copied to the workspace. */
  readonly #sources = new Map<Value, ConstantData>()
  /** Outputs that get a copy. Several may have the same value. */
  readonly #targets: [Value, ConstantData][] = []

  constructor(graph: Graph, bound: Bindings, { addresses }: MemoryPlan, workspace: ArrayBufferLike) {
    for (const [value, address] of addresses) this.#values.set(value, arrayOf(value, workspace, address))
    const provide = (value: Value, own: ConstantData) =>
      (addresses.has(value) ? this.#sources : this.#values).set(value, own)
    for (const { name, value } of graphInputs(graph)) {
      const own = bound[name] ? requireType(name, bound[name], value) : zerosOf(value)
      if (!bound[name]) this.#inputs.set(name, [value, own])
      provide(value, own)
    }
    for (const value of new Set([...addresses.keys(), ...[...graph.outputs.values()].map(owner)])) {
      if (value.node.data) provide(value, allElements(value.node.data, sizeOf(value.shape)))
    }
    for (const [name, value] of graph.outputs) {
      const own = bound[name] ? requireType(name, bound[name], value) : zerosOf(value)
      if (!bound[name]) this.#outputs.set(name, own)
      if (this.#values.has(owner(value))) this.#targets.push([owner(value), own])
      else this.#values.set(owner(value), own)
    }
  }

  of(value: Value): ConstantData {
    return this.#values.get(value)!
  }

  /** The copies that are due before the first part reads these values. */
  loads(values: readonly Value[]): (() => void)[] {
    return values
      .filter(value => this.#sources.has(value))
      .map(value => copier(this.#sources.get(value)!, this.of(value)))
  }

  /** The copies that are due after a part has written these values. */
  stores(values: readonly Value[]): (() => void)[] {
    return this.#targets.filter(([value]) => values.includes(value)).map(([value, to]) => copier(this.of(value), to))
  }

  /** Takes the inputs that are not bound, and writes the outputs that no part computes. */
  begin(feeds: Bindings): void {
    requireInputs(this.#inputs.keys(), feeds)
    for (const [name, [value, to]] of this.#inputs) copier(requireType(name, feeds[name]!, value), to)()
    for (const [value, to] of this.#targets)
      if (isGiven(value)) copier(this.#sources.get(value) ?? this.of(value), to)()
  }

  /** The outputs that are not bound. */
  results(): Bindings {
    return Object.fromEntries([...this.#outputs].map(([name, values]) => [name, values.slice() as Elements]))
  }
}

function copier(from: ConstantData, to: ConstantData): () => void {
  const [source, target] = [rawBytes(from), rawBytes(to)]
  return () => copyBytes(target, 0, source)
}

/** @throws TypeError if the memory has another type or size than the value */
function requireType(name: string, memory: Elements, { dtype, shape }: Value): Elements {
  const given = memory instanceof Int32Array ? 'int32' : 'float32'
  if (given !== dtype) throw new TypeError(`Expected \`${name}\` to be ${dtype}, got ${given}`)
  requireSize(name, memory, shape)
  return memory
}
