import { availableParallelism } from 'node:os'
import { usage } from '../../../core/errors.ts'
import { processorTime } from '../../../core/machine/processor-time.ts'
import { type Clock, systemClock } from '../../../core/time/clock.ts'
import { readSystem, type System } from '../resources/read-system.ts'
import { cpuThrottle, LEAST_CPU_SHARE, type Throttle } from './cpu-throttle.ts'
import { parseHours } from './hours.ts'
import type { PauseReason } from './pauses.ts'

/** A PowerShell command that prints Online, Offline or Unknown, whatever the display language. */
const POWER_LINE =
  'Add-Type -AssemblyName System.Windows.Forms; [System.Windows.Forms.SystemInformation]::PowerStatus.PowerLineStatus'

/** Whether the machine runs on a battery or a UPS; undefined if the system does not say. */
export async function isOnBattery(system: System): Promise<boolean | undefined> {
  if (system.platform === 'darwin') {
    const [, source] = /drawing from '(\w+) Power'/.exec((await system.output('pmset', ['-g', 'ps'])) ?? '') ?? []
    return source === undefined ? undefined : source !== 'AC'
  }
  if (system.platform === 'win32') {
    const output = await system.output('powershell.exe', ['-NoProfile', '-NonInteractive', '-Command', POWER_LINE])
    const [status] = /Online|Offline/.exec(output ?? '') ?? []
    return status === undefined ? undefined : status === 'Offline'
  }
  return isLinuxOnBattery(system)
}

function isLinuxOnBattery(system: System): boolean | undefined {
  const read = (supply: string, name: string): string => system.attribute('power_supply', supply, name) ?? ''
  // A wireless mouse has a battery too.
  const supplies = system.devices('power_supply')?.filter(supply => read(supply, 'scope') !== 'Device')
  if (!supplies) return undefined
  const batteries = supplies.filter(supply => ['Battery', 'UPS'].includes(read(supply, 'type')))
  const isPluggedIn = supplies.some(supply => !batteries.includes(supply) && Number(read(supply, 'online')) > 0)
  return !isPluggedIn && batteries.some(supply => read(supply, 'status') === 'Discharging')
}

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
  if (cpuShare !== undefined && !(cpuShare >= LEAST_CPU_SHARE && cpuShare <= 1))
    throw usage(`Expected \`cpuShare\` to be from ${LEAST_CPU_SHARE} to 1, got ${cpuShare}`)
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
  if (first === undefined) throw usage('Cannot tell whether this machine is on mains power: leave out --mains-only')
  const everyMs = system.platform === 'win32' ? 60_000 : 5000 // PowerShell is slow to start
  let last = { onBattery: first, at: clock.now() }
  return async () => {
    if (clock.now() - last.at >= everyMs)
      last = { onBattery: (await isOnBattery(system)) ?? last.onBattery, at: clock.now() }
    return last.onBattery
  }
}
