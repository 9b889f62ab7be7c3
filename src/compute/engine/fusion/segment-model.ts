import type { Tensor } from 'onnxruntime-node'
import type { Binding } from 'onnxruntime-node/dist/binding.js'
import { sha256Of } from '../../../core/bytes/sha256.ts'
import { GraphBuilder } from '../builder.ts'
import type { ConstantData, Graph, Node, Value } from '../graph.ts'
import { Leases } from '../leases.ts'
import { serialize } from '../onnx/serialize.ts'
import { COPY_BARRIER, isAtBarrier } from '../run-in-place.ts'
import { loadRuntime, sessionOptions } from '../runtime.ts'
import type { Segment } from './segments.ts'

/** A segment of a graph in onnxruntime. */
export interface SegmentModel {
  /** Binds the segment to memory. The returned function runs it, and returns when the results are in their memory. */
  bind(memoryOf: (value: Value) => ConstantData): () => void
  release(): Promise<void>
}

const models = new Leases<Binding.InferenceSession>(native => native.dispose())

/**
 * Compiles a segment for one thread. It calls onnxruntime's native module itself, because a step has dozens of runs: the package around it
 * would check the arguments of each again, and wait for a turn of the event loop.
 * @throws MurmurError `BACKEND_UNAVAILABLE` if the native library does not load
 */
export async function openSegmentModel(segment: Segment): Promise<SegmentModel> {
  const model = serialize(graphOf(segment), { ordered: true, sequence: COPY_BARRIER })
  const { native, release } = await models.lease(sha256Of(model), () => compile(model))
  return { bind: memoryOf => runner(native, segment, memoryOf), release }
}

function runner(
  native: Binding.InferenceSession,
  segment: Segment,
  memoryOf: (value: Value) => ConstantData,
): () => void {
  // What the native module reads of a tensor. In the package's class these are getters, which take longer.
  const tensor = (value: Value) => ({ location: 'cpu', type: value.dtype, dims: value.shape, data: memoryOf(value) })
  const named = (values: readonly Value[], nameOf: (index: number) => string) =>
    Object.fromEntries(values.map((value, i) => [nameOf(i), tensor(value) as Tensor]))
  const feeds = named(segment.reads, readName)
  const fetches = { [COPY_BARRIER]: null, ...named(segment.writes, writtenName) }
  return () => {
    // The stack trace of the barrier's error would take a quarter of the time of a call.
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    try {
      native.run(feeds, fetches, {})
    } catch (error) {
      if (!isAtBarrier(error)) throw error
    } finally {
      Error.stackTraceLimit = stackTraceLimit
    }
  }
}

async function compile({ buffer, byteOffset, byteLength }: Uint8Array): Promise<Binding.InferenceSession> {
  await loadRuntime()
  const { binding, initOrt } = await import('onnxruntime-node/dist/binding.js')
  initOrt()
  const native = new binding.InferenceSession()
  native.loadModel(buffer as ArrayBuffer, byteOffset, byteLength, sessionOptions({ provider: 'cpu', threads: 1 }))
  return native
}

const readName = (index: number) => `read/${index}`
const writtenName = (index: number) => `written/${index}`

/** A segment as a graph. Its names do not depend on the segment's place, so equal layers of a model share a compiled graph. */
function graphOf({ nodes, reads, writes }: Segment): Graph {
  const build = new GraphBuilder()
  const copies = new Map(
    reads.map((read, i) => [read, build.input(readName(i), { shape: read.shape, dtype: read.dtype })]),
  )
  const copy = (node: Node) => {
    const outputs = build.copy(node, node.inputs.map(copyOf))
    for (const [i, output] of node.outputs.entries()) copies.set(output, outputs[i]!)
  }
  const copyOf = (value: Value): Value => {
    if (!copies.has(value)) copy(value.node) // a constant or a reshape
    return copies.get(value)!
  }
  for (const node of nodes) copy(node)
  return build.finish(new Map(writes.map((value, i) => [writtenName(i), copies.get(value)!])))
}
