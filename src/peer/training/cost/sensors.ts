import type { System } from '../resources/read-system.ts'

/**
 * Returns the watts of the GPUs that some processes compute on, each split evenly among its processes; undefined if
 * unknown.
 */
export async function gpuWatts(system: System, pids: readonly number[]): Promise<number | undefined> {
  const processes = await query(system, '--query-compute-apps=gpu_uuid,pid')
  const own = processes.filter(([, id]) => pids.includes(Number(id)))
  if (own.length === 0) return undefined
  let total = 0
  for (const [gpu, draw] of await query(system, '--query-gpu=uuid,power.draw')) {
    const count = (rows: string[][]): number => rows.filter(([each]) => each === gpu).length
    if (count(own) > 0) total += (Number(draw) * count(own)) / count(processes)
  }
  return total > 0 ? total : undefined // NaN for "[N/A]"
}

async function query(system: System, fields: string): Promise<string[][]> {
  const csv = (await system.output('nvidia-smi', [fields, '--format=csv,noheader,nounits'])) ?? ''
  return csv.split('\n').map(line => line.split(',').map(cell => cell.trim()))
}

/** Matches the zones to read. `intel-rapl-mmio:*` repeats the packages. AMD's zones have Intel's name too. */
const ZONE = /^intel-rapl:/

/**
 * Matches the domains that do not overlap: `core` and `uncore` lie within a package, and `psys` contains the packages.
 */
const DOMAIN = /^(package-\d|dram$)/

/** A wrap-around that implies more watts than this is really a counter that was reset, as by a suspend. */
const MOST_WATTS = 2000

/** Reads the RAPL energy counters of Linux's powercap framework, for all processors and their memory. */
export class Rapl {
  readonly #system: System
  /** Each zone's latest reading. */
  readonly #joules = new Map<string, number>()

  constructor(system: System) {
    this.#system = system
    for (const zone of system.devices('powercap') ?? []) {
      if (ZONE.test(zone) && DOMAIN.test(system.attribute('powercap', zone, 'name') ?? ''))
        this.#joules.set(zone, this.#read(zone, 'energy_uj'))
    }
  }

  /**
   * Returns the joules of the `seconds` since the last call; undefined if a counter is unreadable, or if all stand
   * still, as in some virtual machines.
   */
  take(seconds: number): number | undefined {
    let total = 0
    for (const [zone, before] of this.#joules) {
      const now = this.#read(zone, 'energy_uj')
      this.#joules.set(zone, now)
      if (now >= before) total += now - before
      else {
        const wrapped = now - before + this.#read(zone, 'max_energy_range_uj')
        total += wrapped <= MOST_WATTS * seconds ? wrapped : Number.NaN
      }
    }
    return total > 0 ? total : undefined
  }

  #read(zone: string, name: string): number {
    return Number.parseInt(this.#system.attribute('powercap', zone, name) ?? '', 10) / 1e6
  }
}
