import { availableParallelism, cpus } from 'node:os'
import type { Energy } from '../../../core/events/telemetry.ts'
import { gpuProcesses } from '../../../core/machine/gpu-processes.ts'
import { readSystem, type System } from '../resources/read-system.ts'
import { gpuWatts, Rapl } from './sensors.ts'

export interface EnergyInit {
  /** The name of the backend that computes, such as `cuda`. */
  backend: string
  /** What the whole machine draws under full load, for an estimate where no sensor is readable. @default no estimate */
  watts?: number | undefined
}

interface MachineLoad {
  cores: number
  /** The processor time of all processes since boot. */
  busySeconds: number
}

/**
 * Measures this process's share of the machine's energy. The shares of several processes add up to at most the whole.
 */
export class EnergyMeter {
  readonly #system: System
  readonly #load: () => MachineLoad
  readonly #rapl: Rapl
  readonly #watts: number | undefined
  readonly #backend: string
  #gpuWatts: number | undefined
  #busySeconds: number

  constructor({ backend, watts }: EnergyInit, system: System = readSystem(), load: () => MachineLoad = machineLoad) {
    this.#system = system
    this.#load = load
    this.#rapl = new Rapl(system)
    this.#watts = watts
    this.#backend = backend
    this.#busySeconds = load().busySeconds
  }

  /**
   * Reads the GPUs' power for the next `take`. It does so only on a GPU backend, because nvidia-smi wakes a sleeping
   * card.
   */
  async pollGpu(): Promise<void> {
    const pids = this.#onGpu()
    this.#gpuWatts = pids.length > 0 ? await gpuWatts(this.#system, pids) : undefined
  }

  /**
   * Returns the processes that compute on a GPU. The names `pytorch` and `tensorflow` do not tell the device, and
   * PyTorch has a process of its own.
   */
  #onGpu(): number[] {
    if (/cuda|webgpu/.test(this.#backend)) return [process.pid]
    // TensorFlow stays on its GPU after `auto` has tried it and chosen the CPU.
    return this.#backend === 'cpu' ? [] : gpuProcesses()
  }

  /**
   * Returns the energy of the `seconds` since the last call, in which this process took `cpuSeconds`; undefined if
   * unknown.
   */
  take(seconds: number, cpuSeconds: number): Energy | undefined {
    const { cores, busySeconds } = this.#load()
    const share = cpuSeconds && cpuSeconds / Math.max(cpuSeconds, busySeconds - this.#busySeconds)
    this.#busySeconds = busySeconds
    const rapl = this.#rapl.take(seconds)
    if (this.#gpuWatts !== undefined) {
      const joules = this.#gpuWatts * seconds + share * (rapl ?? 0)
      return { joules, sources: rapl === undefined ? ['nvidia-smi'] : ['nvidia-smi', 'rapl'] }
    }
    const usesGpu = this.#onGpu().length > 0
    // On a GPU backend, the processor's energy alone would be a small share passed off as the whole.
    if (rapl !== undefined && !usesGpu) return { joules: share * rapl, sources: ['rapl'] }
    if (this.#watts === undefined) return undefined
    const fullLoadSeconds = usesGpu ? share * seconds : cpuSeconds / cores
    return { joules: this.#watts * fullLoadSeconds, sources: ['estimate'] }
  }
}

function machineLoad(): MachineLoad {
  const cores = cpus()
  const ms = cores.reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0)
  return { cores: cores.length || availableParallelism(), busySeconds: ms / 1000 }
}
