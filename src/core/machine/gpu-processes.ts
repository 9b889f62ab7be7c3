import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

const KEY = 'murmuration-gpu-processes'
const MOST = 64

/**
 * The ids of the processes that compute on a GPU for this one, with 0 for a free place. Threads share the list, because
 * the trainer's thread opens the device and the main thread measures its energy.
 */
const ids = new Int32Array(
  (getEnvironmentData(KEY) as SharedArrayBuffer | undefined) ?? new SharedArrayBuffer(4 * MOST),
)
setEnvironmentData(KEY, ids.buffer)

/** Notes that a process computes on a GPU, until the returned function is called. */
export function addGpuProcess(pid: number): () => void {
  const place = ids.findIndex((_, i) => Atomics.compareExchange(ids, i, 0, pid) === 0)
  return () => void (place >= 0 && Atomics.compareExchange(ids, place, pid, 0))
}

export const gpuProcesses = (): number[] => [...new Set(ids)].filter(pid => pid !== 0)
