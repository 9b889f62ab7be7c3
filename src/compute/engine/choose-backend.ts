import { MurmurError } from '../../core/errors.ts'
import type { BuiltInBackend } from './engine.ts'

/** Result of a test computation on a backend. */
export interface BackendProbe {
  name: BuiltInBackend
  /** Whether the backend's library is installed. */
  installed: boolean
  /** Whether the backend computed the correct result. */
  works: boolean
  /** Whether the backend uses a device that is faster than all cores of this machine. */
  accelerated: boolean
  /** One line that names the device, or says why the backend does not work. */
  found: string
}

export interface ChosenBackend {
  backend: BuiltInBackend
  /** One line that says why the backend was chosen. */
  why: string
}

type ProbeOf = (name: BuiltInBackend) => Promise<BackendProbe>

/** The variables by which a user or a scheduler allots GPUs. CUDA and ROCm obey them by themselves. */
const VISIBLE_DEVICES = ['CUDA_VISIBLE_DEVICES', 'HIP_VISIBLE_DEVICES', 'ROCR_VISIBLE_DEVICES']

/** Returns the variable that rules out WebGPU, which cannot be told a card and might take one that is excluded. */
const allotment = (): string | undefined => VISIBLE_DEVICES.find(name => globalThis.process?.env[name] !== undefined)

/**
 * The first accelerator of `cuda`, `webgpu` and `tensorflow`. A software WebGPU adapter or TensorFlow without a GPU is none.
 * @param probe called for one backend after the other until the choice is clear
 */
export async function chooseAccelerator(probe: ProbeOf): Promise<ChosenBackend | undefined> {
  for (const name of ['cuda', 'webgpu', 'tensorflow'] as const) {
    if (name === 'webgpu' && allotment()) continue
    const { works, accelerated, found } = await probe(name)
    if (works && accelerated) return { backend: name, why: found }
  }
  return undefined
}

/**
 * Selects the backend for `auto`: an accelerator, or else the first other backend that works.
 * @throws MurmurError `BACKEND_UNAVAILABLE` if no backend works
 */
export async function chooseBackend(probe: ProbeOf): Promise<ChosenBackend> {
  const accelerator = await chooseAccelerator(probe)
  if (accelerator) return accelerator
  const why = allotment() ? `no accelerator that obeys ${allotment()} works here` : 'no accelerator works here'
  for (const name of ['cpu', 'tensorflow', 'javascript'] as const) {
    const { works } = await probe(name)
    if (works) return { backend: name, why }
  }
  throw new MurmurError({
    code: 'BACKEND_UNAVAILABLE',
    message: 'No backend works on this machine: see `murmur doctor`',
    details: { backend: 'auto' },
  })
}
