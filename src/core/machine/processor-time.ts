import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

/** Processor time, user and system, in milliseconds. */
export interface ProcessorTime {
  /** The time of the calling thread. */
  thread: number
  /** The time of all threads of the process, and of the processes that compute for it. */
  process: number
}

const KEY = 'murmuration-child-time'

/**
 * The processor time of child processes, in microseconds. Threads share this counter, because the trainer's thread owns
 * the PyTorch process.
 */
const children = new BigInt64Array(
  (getEnvironmentData(KEY) as SharedArrayBuffer | undefined) ?? new SharedArrayBuffer(8),
)
setEnvironmentData(KEY, children.buffer)

/** Adds processor time that a running child has reported. The system counts a child's time only after it has ended. */
export function addChildTime(ms: number): void {
  Atomics.add(children, 0, BigInt(Math.round(1000 * ms)))
}

export function processorTime(): ProcessorTime {
  return {
    thread: sum(process.threadCpuUsage()),
    process: sum(process.cpuUsage()) + Number(Atomics.load(children, 0)) / 1000,
  }
}

const sum = ({ user, system }: NodeJS.CpuUsage) => (user + system) / 1000
