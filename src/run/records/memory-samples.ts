import type { Telemetry } from '../../core/events/telemetry.ts'
import { freeMemory, memoryLimit } from '../../core/machine/free-memory.ts'
import type { Clock } from '../../core/time/clock.ts'

/** Milliseconds between two samples. */
const EVERY_MS = 5000

/** Records this process's memory every five seconds, until the signal fires. The events also show that it is alive. */
export async function recordMemory(telemetry: Telemetry, clock: Clock, signal: AbortSignal): Promise<void> {
  const limit = memoryLimit()
  while (!signal.aborted) {
    const available = freeMemory()
    telemetry.record({ type: 'memory', resident: process.memoryUsage.rss(), limit, available })
    await clock.sleep(EVERY_MS, signal).catch(() => {}) // only the signal rejects, which ends the loop
  }
}

/** Returns the bytes that this process uses or could still take. */
export function ownMemory(): number {
  return process.memoryUsage.rss() + freeMemory()
}
