import type { Tensor } from 'onnxruntime-node'
import { type Graph, graphInputs, type Value, zerosOf } from './graph.ts'
import { hostTensor } from './host-tensor.ts'
import { serialize } from './onnx/serialize.ts'
import { COPY_BARRIER, runInPlace } from './run-in-place.ts'
import { loadRuntime, type Runtime } from './runtime.ts'
import { type BindableSession, type Bindings, type Elements, requireInputs, type SessionInit } from './session.ts'
import { leaseSession, type SessionLease } from './session-cache.ts'

/**
 * Opens a graph as one model in onnxruntime.
 * @throws MurmurError `BACKEND_UNAVAILABLE` if its native library does not load
 */
export async function openOnnxSession(graph: Graph, bound: Bindings, init: SessionInit): Promise<BindableSession> {
  const runtime = await loadRuntime(init.provider)
  const inPlace = [...graph.outputs.keys()].some(name => bound[name])
  const model = serialize(graph, { ordered: init.provider === 'cpu', ...(inPlace && { sequence: COPY_BARRIER }) })
  const lease = await leaseSession(runtime, model, init)
  return new OnnxSession(runtime, lease, { graph, bound, inPlace })
}

class OnnxSession implements BindableSession {
  readonly #runtime: Runtime
  readonly #lease: SessionLease
  readonly #inPlace: boolean
  /** The inputs that are not bound to memory. */
  readonly #inputs: ReadonlyMap<string, Value>
  readonly #outputs: ReadonlyMap<string, Value>
  readonly #ports: Record<'inputs' | 'outputs', ReadonlyMap<string, Value>>
  #feeds: Readonly<Record<string, Tensor>> = {}
  #fetches: Readonly<Record<string, Tensor>> = {}

  constructor(
    runtime: Runtime,
    lease: SessionLease,
    { graph, bound, inPlace }: { graph: Graph; bound: Bindings; inPlace: boolean },
  ) {
    this.#runtime = runtime
    this.#lease = lease
    this.#inPlace = inPlace
    const inputs = new Map(graphInputs(graph).map(({ name, value }) => [name, value]))
    const free = (values: ReadonlyMap<string, Value>) => new Map([...values].filter(([name]) => !bound[name]))
    this.#inputs = free(inputs)
    this.#outputs = free(graph.outputs)
    this.#ports = { inputs, outputs: graph.outputs }
    this.bind(bound)
  }

  bind(bound: Bindings): void {
    this.#feeds = this.#tensors(this.#ports.inputs, bound)
    this.#fetches = this.#tensors(this.#ports.outputs, bound)
  }

  async run(feeds: Bindings): Promise<Readonly<Record<string, Elements>>> {
    requireInputs(this.#inputs.keys(), feeds)
    const inputs = { ...this.#feeds, ...this.#tensors(this.#inputs, feeds) }
    if (this.#inPlace) return await this.#runInPlace(inputs)
    const results = await this.#lease.native.run(inputs, [...this.#outputs.keys()])
    return Object.fromEntries([...this.#outputs.keys()].map(name => [name, results[name]!.data as Elements]))
  }

  async #runInPlace(inputs: Readonly<Record<string, Tensor>>): Promise<Readonly<Record<string, Elements>>> {
    const results = Object.fromEntries([...this.#outputs].map(([name, type]) => [name, zerosOf(type) as Elements]))
    await runInPlace(this.#lease.native, inputs, { ...this.#fetches, ...this.#tensors(this.#outputs, results) })
    return results
  }

  /** Tensors over the memory of some values. */
  #tensors(values: ReadonlyMap<string, Value>, memory: Bindings): Record<string, Tensor> {
    const tensors: Record<string, Tensor> = {}
    for (const [name, { shape }] of values)
      if (memory[name]) tensors[name] = hostTensor(this.#runtime, name, memory[name], shape)
    return tensors
  }

  async release(): Promise<void> {
    await this.#lease.release()
  }
}
