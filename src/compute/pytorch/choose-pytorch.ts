import { discard } from '../../core/debug-log.ts'
import { isWheel } from '../../core/distribution.ts'
import { messageOf } from '../../core/errors.ts'
import { systemClock } from '../../core/time/clock.ts'
import { abortable, withDeadline } from '../../core/time/deadline.ts'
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

export type PytorchProbe = Omit<BackendProbe, 'name'> & DeviceReport

/** Starts a worker and asks it for its device. The caller closes the worker, which is absent if that has failed. */
async function startProbed(signal?: AbortSignal): Promise<{ probe: PytorchProbe; worker?: PythonWorker }> {
  let worker: PythonWorker | undefined
  try {
    worker = await PythonWorker.start(signal)
    const { device, accelerated, problem, freeBytes } = await withDeadline(
      systemClock,
      PROBE_MS,
      'looking for a GPU',
      signal,
      inner => worker!.request<{ device: string; accelerated: boolean } & DeviceReport>('probe', {}, { signal: inner }),
    )
    const versions = Object.entries(worker.versions).map(entry => entry.join(' '))
    const found = `${device}; ${versions.join(', ')}`
    return { worker, probe: { installed: true, works: true, accelerated, problem, freeBytes, found } }
  } catch (error) {
    await worker?.close()
    signal?.throwIfAborted()
    return { probe: { installed: worker !== undefined, works: false, accelerated: false, found: messageOf(error) } }
  }
}

export async function probePytorch(signal?: AbortSignal): Promise<PytorchProbe> {
  const { worker, probe } = await startProbed(signal)
  await worker?.close()
  return probe
}

/** This thread's worker that has no base yet. */
let early: Promise<{ probe: PytorchProbe; worker?: PythonWorker; imported?: Promise<unknown> }> | undefined

/**
 * Probes like `probePytorch`, but lets that worker go on to import transformers, which takes many seconds, while the
 * caller hashes and tokenises. `takeWorker` or `dropEarlyWorker` must follow.
 */
export async function startEarlyWorker(signal?: AbortSignal): Promise<PytorchProbe> {
  early ??= startProbed(signal).then(started => ({
    ...started,
    imported: started.worker?.request('import').catch(discard('importing transformers early')),
  }))
  return (await early).probe
}

/** Returns the early worker, or else a new one. @throws MurmurError see `PythonWorker.start` */
export async function takeWorker(signal?: AbortSignal): Promise<PythonWorker> {
  const { worker, imported } = (await claimEarly()) ?? {}
  // An abort leaves the worker to the caller, whose first request then fails.
  if (imported) await (signal ? abortable(imported, signal) : imported).catch(discard('waiting for the imports'))
  if (worker?.isOpen) return worker
  await worker?.close()
  return await PythonWorker.start(signal)
}

export async function dropEarlyWorker(): Promise<void> {
  await (await claimEarly())?.worker?.close()
}

function claimEarly(): Promise<Awaited<typeof early>> | undefined {
  const claimed = early
  early = undefined
  return claimed?.catch(discard('starting Python early'))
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
 * @param probe may be `startEarlyWorker`
 */
export async function choosePytorch(
  backend: BackendChoice | undefined,
  model: { isBuiltIn: boolean; suits: boolean },
  { signal, onWarning }: { signal?: AbortSignal; onWarning?(message: string): void } = {},
  probe = probePytorch,
): Promise<PytorchChoice | undefined> {
  if (backend === 'pytorch') return { isRequired: true }
  if (backend !== 'auto' && backend !== undefined) return undefined
  if (!model.isBuiltIn) return { isRequired: true, why: 'Only PyTorch knows this architecture.' }
  if (isWheel) return { isRequired: true }
  if (backend !== 'auto' || !model.suits || !mayHaveGpu()) return undefined
  const { installed, works, accelerated, found, problem } = await probe(signal)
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
