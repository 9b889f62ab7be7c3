import { isWheel } from '../../core/distribution.ts'
import { messageOf } from '../../core/errors.ts'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { BackendProbe } from '../engine/choose-backend.ts'
import type { BackendChoice } from '../engine/engine.ts'
import { PythonWorker } from './python-worker.ts'

/** The device files that reveal a GPU on Linux: those of NVIDIA's driver, Jetson, ROCm and WSL. */
const GPU_DEVICES = ['/dev/nvidiactl', '/dev/nvmap', '/dev/kfd', '/dev/dxg']

/** The deadline of the probe. Importing torch from a network drive can take minutes. */
const PROBE_MS = 300_000

/** Why torch cannot use this machine's GPU. */
export interface GpuProblem {
  cause: string
  remedy: string
}

export interface DeviceReport {
  problem?: GpuProblem | null
  /** The free memory of a GPU that has memory of its own. */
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
  /** Whether PyTorch must work, because no other backend can take over. */
  isRequired: boolean
  /** A sentence that tells the user why PyTorch was chosen. Absent if they asked for it. */
  why?: string
}

/**
 * Decides whether PyTorch computes a pretrained model, and returns undefined if a built-in backend does.
 * @param model has `isBuiltIn` if the engine knows its architecture, and `suits` if PyTorch supports all that is asked
 * of it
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

/**
 * Returns whether this machine may have a GPU. The check spares most machines without one the seconds that importing
 * torch takes.
 */
export function mayHaveGpu(): boolean {
  const { existsSync } = process.getBuiltinModule('node:fs')
  return process.platform !== 'linux' || Boolean(process.env.MURMUR_PYTHON) || GPU_DEVICES.some(existsSync)
}
