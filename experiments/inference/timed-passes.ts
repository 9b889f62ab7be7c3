/** New tokens that a model computes at once, behind those whose keys and values are kept. */
export interface Pass {
  past: number
  tokens: number[]
}

export interface Timed {
  ms: number
  /** Of all threads. */
  processorMs: number
}

export async function timed(passes: readonly Pass[], run: (pass: Pass) => Promise<unknown>): Promise<Timed> {
  const [wall, processor] = [performance.now(), process.cpuUsage()]
  for (const pass of passes) await run(pass)
  const { user, system } = process.cpuUsage(processor)
  return { ms: performance.now() - wall, processorMs: (user + system) / 1000 }
}
