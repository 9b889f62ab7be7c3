import type { System } from '../resources/read-system.ts'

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
