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
