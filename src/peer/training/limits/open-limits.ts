import { availableParallelism } from 'node:os'
import { MurmurError } from '../../../core/errors.ts'
import { processorTime } from '../../../core/machine/processor-time.ts'
import { type Clock, systemClock } from '../../../core/time/clock.ts'
import { readSystem, type System } from '../resources/read-system.ts'
import { cpuThrottle, LEAST_CPU_SHARE, type Throttle } from './cpu-throttle.ts'
import { parseHours } from './hours.ts'
import type { PauseReason } from './pauses.ts'
import { isOnBattery } from './power-source.ts'

/** When and how hard a volunteer lets the built-in trainer work. */
export interface LimitsInit {
  /** Daily ranges in local time, such as `22-7` or `12:30-13:30,18-24`. @default always */
  hours?: string | undefined
  /** Whether to pause on battery power. @default false */
  mainsOnly?: boolean | undefined
  /** The average share of all cores that the peer may use. Must be in [0.1, 1]. @default no limit */
  cpuShare?: number | undefined
}

/**
 * Turns a volunteer's limits into a check for when to pause, and a throttle for the processor.
 * @throws MurmurError `USAGE` for a limit that is malformed or cannot be met on this machine
 */
export async function openLimits(
  { hours, mainsOnly, cpuShare }: LimitsInit,
  clock: Clock = systemClock,
  system: System = readSystem(),
): Promise<{ pauseReason?: PauseReason; throttle?: Throttle }> {
  if (cpuShare !== undefined && !(cpuShare >= LEAST_CPU_SHARE && cpuShare <= 1)) {
    const message = `Expected \`cpuShare\` to be from ${LEAST_CPU_SHARE} to 1, got ${cpuShare}`
    throw new MurmurError({ code: 'USAGE', message })
  }
  const isWithin = hours === undefined ? undefined : parseHours(hours)
  const onBattery = mainsOnly ? await watchBattery(clock, system) : undefined
  const pauseReason: PauseReason = async () => {
    if (isWithin?.(new Date(clock.date())) === false) return `outside the hours ${hours}`
    return (await onBattery?.()) ? 'on battery power' : undefined
  }
  return {
    ...((isWithin || onBattery) && { pauseReason }),
    ...(cpuShare && { throttle: cpuThrottle(clock, () => processorTime().process, cpuShare, availableParallelism()) }),
  }
}

async function watchBattery(clock: Clock, system: System): Promise<() => Promise<boolean>> {
  const first = await isOnBattery(system)
  if (first === undefined) {
    const message = 'Cannot tell whether this machine is on mains power: leave out --mains-only'
    throw new MurmurError({ code: 'USAGE', message })
  }
  const everyMs = system.platform === 'win32' ? 60_000 : 5000 // PowerShell is slow to start
  let last = { onBattery: first, at: clock.now() }
  return async () => {
    if (clock.now() - last.at >= everyMs)
      last = { onBattery: (await isOnBattery(system)) ?? last.onBattery, at: clock.now() }
    return last.onBattery
  }
}
