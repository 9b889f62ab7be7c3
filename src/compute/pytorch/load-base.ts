import { MurmurError } from '../../core/errors.ts'
import { obtainableMemory } from '../../core/machine/free-memory.ts'
import { addGpuProcess } from '../../core/machine/gpu-processes.ts'
import type { TransformersModel } from '../models/frozen-model.ts'
import { LOSS_SCALE } from '../replica/loss-scale.ts'
import { type DeviceReport, gpuWarning, takeWorker } from './choose-pytorch.ts'
import type { PythonWorker } from './python-worker.ts'

export interface LoadBaseInit {
  /** The adapter to add. Its parameters are A and B of each layer in turn. */
  lora?: { rank: number; alpha: number; layers: readonly string[]; frozen?: boolean } | undefined
  /**
   * Loads only these blocks, with room for `slots` micro-batches in flight. Without `rows`, they are loaded for
   * generation.
   */
  stage?: { blocks: readonly number[]; slots: number }
  threads: number
  /** The bytes of the device's memory that may be used. @default all that are free */
  memory?: number | undefined
  /** The format in which to hold the base. @default what the device and its memory allow */
  weights?: 'float32' | 'bfloat16' | 'int4' | undefined
  /** For training, the most examples in a micro-batch. `tokens` is the length of the longest. */
  rows?: number
  tokens?: number
  /** Most tokens of an example that the loss counts. @default all */
  trained?: number | undefined
  /** Whether a GPU without bfloat16 may compute in float16. @default true */
  float16?: boolean
  onWarning?: ((message: string) => void) | undefined
  signal?: AbortSignal | undefined
}

export interface LoadedBase {
  worker: PythonWorker
  /** One line on the device and on how the model fits. */
  summary: string
  /** The format in which the base is held. */
  weights: string
  /** The memory that was free before loading, on a GPU that has memory of its own. */
  deviceBytes?: number | undefined
  /** Whether it computes on a GPU. */
  isAccelerated?: boolean
}

interface LoadReply extends Omit<LoadedBase, 'worker'>, DeviceReport {
  /** The worker's own process id, if it computes on a GPU. What was started may be only a launcher, as on Windows. */
  gpuProcess?: number | null
}

/**
 * Starts a Python worker, and loads a pretrained model into it.
 * @throws MurmurError `BACKEND_UNAVAILABLE`, `CHECKPOINT_INVALID`, `MODEL_MISMATCH`
 */
export async function loadBase(
  model: TransformersModel | undefined,
  { memory: limit, signal, onWarning, ...init }: LoadBaseInit,
): Promise<LoadedBase> {
  if (!model) {
    const message = 'transformers has no architecture for this model, which may be pruned: pass --backend cpu'
    throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message })
  }
  const worker = await takeWorker(signal)
  try {
    const memory = { limit, free: obtainableMemory(), used: process.memoryUsage.rss() }
    const fields = { ...model, ...init, memory, loss_scale: LOSS_SCALE }
    const reply = await worker.request<LoadReply>('load', fields, { signal })
    const { summary, weights, freeBytes, problem, gpuProcess } = reply
    if (gpuProcess) void worker.ended.then(addGpuProcess(gpuProcess))
    if (problem) onWarning?.(gpuWarning(problem))
    return { worker, summary, weights, deviceBytes: freeBytes ?? undefined, isAccelerated: Boolean(gpuProcess) }
  } catch (error) {
    await worker.close()
    throw error
  }
}
