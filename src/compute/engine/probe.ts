import type { BackendProbe } from './choose-backend.ts'
import { cudaProvider } from './cuda-libraries.ts'
import { isInstalled, tensorflowPackages } from './eager/packages.ts'
import { type BuiltInBackend, eagerBackends, tracedBackends } from './engine.ts'
import { inChild } from './probe-child.ts'
import type { Working } from './probe-tasks.ts'

interface ProbeInit {
  /** CPU threads to compare a GPU with. @default 1 */
  threads?: number
  signal?: AbortSignal
}

/**
 * The deadline of a probe, for a device that hangs. A busy machine needs half a minute to load the libraries of all
 * backends.
 */
const DEADLINE_MS = 60_000

/** Probes all backends concurrently. */
export async function probeBackends(init: ProbeInit = {}): Promise<BackendProbe[]> {
  return await Promise.all([...tracedBackends, ...eagerBackends].map(name => probeBackend(name, init)))
}

/**
 * Tests a backend with a small computation in a separate process, because a provider without its device can crash or
 * hang. Skips backends that are not installed.
 */
export async function probeBackend(name: BuiltInBackend, init: ProbeInit = {}): Promise<BackendProbe> {
  const missing = missingLibrary(name)
  if (missing) return { name, installed: false, works: false, accelerated: false, found: missing }
  const call = { module: new URL('probe-tasks', import.meta.url), name: 'tryBackend', args: [name, init.threads ?? 1] }
  const answer = await inChild<Working>(call, DEADLINE_MS, init.signal)
  return 'reason' in answer
    ? { name, installed: true, works: false, accelerated: false, found: answer.reason }
    : { name, installed: true, works: true, ...answer.value }
}

/** The missing package or library of a backend; undefined if it is installed. */
function missingLibrary(name: BuiltInBackend): string | undefined {
  switch (name) {
    case 'cpu':
    case 'webgpu':
      return isInstalled('onnxruntime-node') ? undefined : 'onnxruntime-node is not installed'
    case 'cuda':
      return cudaProvider() ? undefined : "onnxruntime's CUDA provider is not installed"
    case 'tensorflow':
      return tensorflowPackages.some(isInstalled) ? undefined : 'neither tfjs-node-gpu nor tfjs-node is installed'
    case 'javascript':
      return undefined
  }
}
