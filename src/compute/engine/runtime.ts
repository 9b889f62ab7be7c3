import type { InferenceSession } from 'onnxruntime-node'
import { requireEngine } from '../../core/distribution.ts'
import { MurmurError } from '../../core/errors.ts'
import { setNativeEnvironment } from '../../core/machine/native-environment.ts'
import type { TracedBackend } from './engine.ts'
import { runtimeRemedy } from './platforms.ts'

export type Runtime = typeof import('onnxruntime-node')
export type NativeSession = Pick<InferenceSession, 'run' | 'release'>

export interface NativeSessionInit {
  /** The execution provider. */
  provider: TracedBackend
  /** CPU threads inside one operation. */
  threads: number
  /** Outputs that stay on the device. @default [] */
  resident?: readonly string[]
  /** The folder with the files of the model's external constants. */
  weightsFolder?: string | undefined
}

/** Whether a run reads and writes the memory that it is given. In browsers it copies it. */
export const readsInPlace: boolean = true

/**
 * Loads onnxruntime's native library.
 * @param _provider the provider that will run on it: browsers load another library for each
 * @throws MurmurError `BACKEND_UNAVAILABLE` if it does not load
 */
export async function loadRuntime(_provider?: TracedBackend): Promise<Runtime> {
  requireEngine()
  setNativeEnvironment()
  try {
    const module = await import('onnxruntime-node')
    const runtime = 'default' in module ? (module.default as Runtime) : module
    runtime.env.logLevel = 'fatal' // failures are thrown, so the log would repeat them
    return runtime
  } catch (cause) {
    throw new MurmurError({
      code: 'BACKEND_UNAVAILABLE',
      message: `onnxruntime-node does not load (${(cause as Error).message}): ${runtimeRemedy()}; see \`murmur doctor\``,
      details: { backend: 'cpu' },
      cause,
    })
  }
}

/**
 * Compiles a model for an execution provider.
 * @throws MurmurError `BACKEND_UNAVAILABLE` if the provider has no library or no device here
 */
export async function openNativeSession(
  runtime: Runtime,
  model: Uint8Array,
  init: NativeSessionInit,
): Promise<NativeSession> {
  const { provider } = init
  try {
    return await runtime.InferenceSession.create(model, sessionOptions(init))
  } catch (cause) {
    // If the CPU provider rejects a graph, the engine is at fault. Other providers may lack a device or its libraries.
    if (provider === 'cpu') throw cause
    throw new MurmurError({
      code: 'BACKEND_UNAVAILABLE',
      message: `onnxruntime's ${provider} provider does not work on this machine (${innermost((cause as Error).message)}): see \`murmur doctor\``,
      details: { backend: provider },
      cause,
    })
  }
}

export function sessionOptions({
  provider,
  threads,
  resident = [],
  weightsFolder,
}: NativeSessionInit): InferenceSession.SessionOptions {
  const location = provider === 'webgpu' ? 'gpu-buffer' : 'cpu'
  return {
    executionProviders: [provider],
    intraOpNumThreads: threads,
    interOpNumThreads: 1,
    executionMode: 'sequential',
    graphOptimizationLevel: 'all',
    logSeverityLevel: 4,
    // The memory pattern is allocated in addition to the buffers of the first run, which doubles the memory for
    // activations.
    enableMemPattern: false,
    preferredOutputLocation: Object.fromEntries(resident.map(name => [name, location])),
    // Threads that wait for the next step must not spin, so that the network and other peers can use the cores.
    extra: {
      session: {
        force_spinning_stop: '1',
        ...(weightsFolder && { model_external_initializers_file_folder_path: weightsFolder }),
      },
      // The inverse of this fusion, `transposeLeftFactors`, is faster.
      optimization: { disable_specified_optimizers: 'MatmulTransposeFusion' },
    },
  }
}

/** Removes the C++ location and the failed condition that onnxruntime puts before its message. */
const innermost = (message: string): string => message.replace(/^.*? was false\. /s, '').split('\n')[0]!
