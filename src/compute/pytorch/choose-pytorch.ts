import { systemClock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { isWheel } from '../../core/distribution.ts'
import { messageOf } from '../../core/errors.ts'
import type { BackendProbe } from '../engine/choose-backend.ts'
import type { BackendChoice } from '../engine/engine.ts'
import { PythonWorker } from './python-worker.ts'

/** Of NVIDIA's driver, Jetson, ROCm and WSL. */
const GPU_DEVICES = ['/dev/nvidiactl', '/dev/nvmap', '/dev/kfd', '/dev/dxg']

/** Importing torch from a network drive can take minutes. */
const PROBE_MS = 300_000

/** Why torch cannot use this machine's GPU. */
export interface GpuProblem {
  cause: string
  remedy: string
}

export interface DeviceReport {
  problem?: GpuProblem | null
  /** Of a GPU with memory of its own. */
  freeBytes?: number | null
}

export const gpuWarning = ({ cause, remedy }: GpuProblem): string => `${cause}. To use the GPU, ${remedy}`

export async function probePytorch(signal?: AbortSignal): Promise<Omit<BackendProbe, 'name'> & DeviceReport> {
  let installed = false
  try {
    await using worker = await PythonWorker.start(signal)
    installed = true
    const { device, accelerated, problem, freeBytes } = await withDeadline(
      systemClock,
      PROBE_MS,
      'looking for a GPU',
      signal,
      () => worker.request<{ device: string; accelerated: boolean } & DeviceReport>('probe'),
    )
    const versions = Object.entries(worker.versions).map(entry => entry.join(' '))
    return { installed, works: true, accelerated, problem, freeBytes, found: `${device}; ${versions.join(', ')}` }
  } catch (error) {
    signal?.throwIfAborted()
    return { installed, works: false, accelerated: false, found: messageOf(error) }
  }
}

export interface PytorchChoice {
  /** No other backend can take over. */
  isRequired: boolean
  /** A sentence for the user, unless they asked for it. */
  why?: string
}

/**
 * Undefined where a built-in backend computes a pretrained model.
 * @param model `isBuiltIn` if the engine knows its architecture, `suits` if PyTorch supports all that is asked of it
 */
export async function choosePytorch(
  backend: BackendChoice | undefined,
  model: { isBuiltIn: boolean; suits: boolean },
  { signal, onWarning }: { signal?: AbortSignal; onWarning?(message: string): void } = {},
): Promise<PytorchChoice | undefined> {
  if (backend === 'pytorch') return { isRequired: true }
  if (backend !== 'auto' && backend !== undefined) return undefined
  if (!model.isBuiltIn) return { isRequired: true, why: 'Only PyTorch knows this architecture.' }
  if (isWheel) return { isRequired: true }
  if (backend !== 'auto' || !model.suits || !mayHaveGpu()) return undefined
  const { installed, works, accelerated, found, problem } = await probePytorch(signal)
  if (problem) onWarning?.(gpuWarning(problem))
  else if (installed && !works) onWarning?.(`${found}; a built-in backend is used instead`)
  return accelerated ? { isRequired: false, why: 'torch has found a GPU.' } : undefined
}

/** Spares most machines without one the seconds that importing torch takes. */
export function mayHaveGpu(): boolean {
  const { existsSync } = process.getBuiltinModule('node:fs')
  return process.platform !== 'linux' || Boolean(process.env.MURMUR_PYTHON) || GPU_DEVICES.some(existsSync)
}
