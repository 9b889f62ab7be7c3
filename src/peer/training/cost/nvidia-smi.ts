import type { System } from '../resources/read-system.ts'

/**
 * Returns the watts of the GPUs that a process computes on, each split evenly among its processes; undefined if
 * unknown.
 */
export async function gpuWatts(system: System, pid: number): Promise<number | undefined> {
  const processes = await query(system, '--query-compute-apps=gpu_uuid,pid')
  const own = new Set(processes.filter(([, id]) => Number(id) === pid).map(([gpu]) => gpu))
  if (own.size === 0) return undefined
  let total = 0
  for (const [gpu, draw] of await query(system, '--query-gpu=uuid,power.draw')) {
    if (own.has(gpu)) total += Number(draw) / processes.filter(([each]) => each === gpu).length
  }
  return total > 0 ? total : undefined // NaN for "[N/A]"
}

async function query(system: System, fields: string): Promise<string[][]> {
  const csv = (await system.output('nvidia-smi', [fields, '--format=csv,noheader,nounits'])) ?? ''
  return csv.split('\n').map(line => line.split(',').map(cell => cell.trim()))
}
