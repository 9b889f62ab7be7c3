// In browsers, this file replaces compute/engine/runtime.ts: see `browser` in package.json.

import type { InferenceSession, Tensor } from 'onnxruntime-web'
import type { TracedBackend } from '../../compute/engine/engine.ts'
import { COPY_BARRIER } from '../../compute/engine/run-in-place.ts'
import type { NativeSession, NativeSessionInit, Runtime } from '../../compute/engine/runtime.ts'
import { MurmurError } from '../../core/errors.ts'
import { nextTurn } from '../../core/time/next-turn.ts'
import { runtimeBinary } from '../network/runtime-binary.ts'

export type { NativeSession, NativeSessionInit, Runtime }

/** Whether a run reads and writes the memory that it is given. In browsers it copies that memory. */
export const readsInPlace: boolean = false

type WebRuntime = typeof import('onnxruntime-web')

/** ONNX Runtime for the processor, or the larger one that can use a GPU. */
export async function loadRuntime(provider: TracedBackend = 'cpu'): Promise<Runtime> {
  try {
    const runtime: WebRuntime =
      provider === 'webgpu' ? await import('onnxruntime-web/webgpu') : await import('onnxruntime-web/wasm')
    runtime.env.logLevel = 'fatal' // failures are thrown
    runtime.env.wasm.wasmPaths = new URL('./', import.meta.url).href
    const binary = `ort-wasm-simd-threaded${provider === 'webgpu' ? '.asyncify' : ''}.wasm`
    runtime.env.wasm.wasmBinary ??= await runtimeBinary(new URL(binary, import.meta.url))
    return runtime as unknown as Runtime // of which the engine uses what both have
  } catch (cause) {
    throw unavailable(provider, 'does not load', cause)
  }
}

/**
 * Compiles a model for an execution provider.
 * @throws MurmurError `BACKEND_UNAVAILABLE` if this browser has no such device
 */
export async function openNativeSession(
  runtime: Runtime,
  model: Uint8Array,
  { provider, threads, resident = [] }: NativeSessionInit,
): Promise<NativeSession> {
  const { env, InferenceSession } = runtime as unknown as WebRuntime
  // The first session decides for all of this thread. Threads need shared memory.
  env.wasm.numThreads = globalThis.crossOriginIsolated ? threads : 1
  try {
    const session = await InferenceSession.create(model, {
      executionProviders: [provider === 'cpu' ? 'wasm' : provider],
      graphOptimizationLevel: 'all',
      logSeverityLevel: 4,
      enableMemPattern: false, // as in Node
      ...(resident.length > 0 && {
        preferredOutputLocation: Object.fromEntries(resident.map(name => [name, 'gpu-buffer'])),
      }),
    })
    return new CopyingSession(session) as unknown as NativeSession
  } catch (cause) {
    if (provider === 'cpu') throw cause
    throw unavailable(provider, 'does not work in this browser', cause)
  }
}

/**
 * A session that copies its outputs into the caller's tensors after each run, because the runtime has a memory of its
 * own. The runtime computes in the calling thread, so each run first yields to the event loop: otherwise the thread
 * could read no message between runs.
 */
class CopyingSession {
  readonly #session: InferenceSession

  constructor(session: InferenceSession) {
    this.#session = session
  }

  async run(feeds: Record<string, Tensor>, fetches: readonly string[] | Record<string, Tensor | null>) {
    const into = Array.isArray(fetches) ? {} : (fetches as Record<string, Tensor | null>)
    // `COPY_BARRIER` is a dummy output that only onnxruntime-node needs.
    const names = Array.isArray(fetches) ? fetches : Object.keys(fetches).filter(name => name !== COPY_BARRIER)
    await nextTurn()
    const results = await this.#session.run(feeds, names)
    for (const name of names) {
      const memory = into[name]
      if (memory) (memory.data as Float32Array).set(results[name]!.data as Float32Array)
    }
    return results
  }

  async release(): Promise<void> {
    await this.#session.release()
  }
}

function unavailable(backend: TracedBackend, how: string, cause: unknown): MurmurError {
  return new MurmurError({
    code: 'BACKEND_UNAVAILABLE',
    message: `ONNX Runtime's ${backend} provider ${how}: ${(cause as Error).message.split('\n')[0]}`,
    details: { backend },
    cause,
  })
}
