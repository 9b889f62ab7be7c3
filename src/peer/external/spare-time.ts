import { cpus } from 'node:os'
import { type ProcessorTime, processorTime } from '../../core/machine/processor-time.ts'
import type { Clock } from '../../core/time/clock.ts'

/**
 * The bounds on the cores that count as idle. A busy machine must still exchange. On a large idle one, exchanges would
 * run back to back, and the loop has to add each of them.
 */
const CORES = { least: 0.5, most: 8 }

/** The least time between two readings of the idle counters, which take milliseconds on a machine with many cores. */
const SAMPLE_MS = 1000

const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0)

/**
 * Returns the measure of processor time that `averaging.every: auto` uses beside a user's own loop. The loop computes
 * in another process, so exchanges get their share of the idle cores instead of this process's time.
 */
export function spareTime(clock: Clock, readIdleMs: () => number = idleMs): () => ProcessorTime {
  let sample = { at: clock.now(), idle: readIdleMs(), spare: 0, cores: CORES.least }
  return () => {
    const at = clock.now()
    const spare = sample.spare + sample.cores * (at - sample.at)
    if (at - sample.at >= SAMPLE_MS) {
      const idle = readIdleMs()
      const cores = Math.min(CORES.most, Math.max(CORES.least, (idle - sample.idle) / (at - sample.at)))
      sample = { at, idle, spare, cores }
    }
    return { ...processorTime(), process: spare }
  }
}
