import { openFusedSession } from './fusion/fused-session.ts'
import type { Graph } from './graph.ts'
import { openOnnxSession } from './onnx-session.ts'
import type { BindableSession, Bindings, SessionInit } from './session.ts'

/**
 * Compiles a graph. On one thread of the CPU its elementwise operations are fused, where that pays. On more threads they are not: a loop
 * would use only one of them, and each part between two loops would start threads of its own.
 * @throws MurmurError `BACKEND_UNAVAILABLE` if onnxruntime's native library does not load
 */
export async function openSession(graph: Graph, bound: Bindings, init: SessionInit): Promise<BindableSession> {
  const fused = init.provider === 'cpu' && init.threads === 1 ? await openFusedSession(graph, bound) : undefined
  return fused ?? (await openOnnxSession(graph, bound, init))
}
