import {
  engine,
  getKernelsForBackend,
  type KernelBackend,
  removeBackend,
  unregisterKernel,
} from '@tensorflow/tfjs-core'
import { MurmurError } from '../../../core/errors.ts'
import { addGpuProcess, gpuProcesses } from '../../../core/machine/gpu-processes.ts'
import { setNativeEnvironment } from '../../../core/machine/native-environment.ts'
import { withLegacyUtil } from './legacy-util.ts'
import { tensorflowPackages } from './packages.ts'

export interface LoadedTensorflow {
  package: (typeof tensorflowPackages)[number]
  /** Whether TensorFlow uses a GPU. tfjs-node-gpu uses the CPU if it finds none. */
  gpu: boolean
}

/**
 * Loads the first installed package whose native library loads on this machine. Keeps tfjs's active backend.
 * @throws MurmurError `BACKEND_UNAVAILABLE`, with the error of each package
 */
export async function loadTensorflow(): Promise<LoadedTensorflow> {
  setNativeEnvironment()
  const faults: string[] = []
  for (const name of tensorflowPackages) {
    try {
      await load(name)
      const backend = engine().findBackend('tensorflow') as (KernelBackend & { isUsingGpuDevice?: boolean }) | null
      if (!backend) throw new Error('it registered no backend')
      const gpu = backend.isUsingGpuDevice === true
      if (gpu && !gpuProcesses().includes(process.pid)) addGpuProcess(process.pid)
      return { package: name, gpu }
    } catch (error) {
      forget()
      faults.push(`${name}: ${isAbsent(error, name) ? 'not installed' : firstLine(error)}`)
    }
  }
  throw new MurmurError({
    code: 'BACKEND_UNAVAILABLE',
    message: `TensorFlow does not load (${faults.join('; ')}): see \`murmur doctor\``,
    details: { backend: 'tensorflow' },
  })
}

/** Loads a package, and then restores the active backend, because the packages activate their own while they load. */
async function load(name: string): Promise<void> {
  const state = engine()
  const previous = state.backendName
  try {
    await withLegacyUtil(() => import(name))
  } finally {
    if (previous && state.backendName !== previous) void state.setBackend(previous)
  }
}

/** Removes the registrations of a package that failed to load, so that the next one can register. */
function forget(): void {
  for (const { kernelName } of getKernelsForBackend('tensorflow')) unregisterKernel(kernelName, 'tensorflow')
  if (engine().findBackendFactory('tensorflow')) removeBackend('tensorflow')
}

function isAbsent(error: unknown, name: string): boolean {
  const { code, message } = error as NodeJS.ErrnoException
  return (code === 'ERR_MODULE_NOT_FOUND' || code === 'MODULE_NOT_FOUND') && message.includes(`'${name}'`)
}

const firstLine = (error: unknown): string => (error as Error).message.trim().split('\n')[0]!
