import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** What the operating system tells about the hardware. Whatever is missing, forbidden or too slow is undefined. */
export interface System {
  platform: NodeJS.Platform
  /** Names of the devices of a sysfs class. */
  devices(kind: string): string[] | undefined
  attribute(kind: string, device: string, name: string): string | undefined
  output(command: string, args: readonly string[]): Promise<string | undefined>
}

const COMMAND_MS = 10_000

export function readSystem(classes = '/sys/class'): System {
  return {
    platform: process.platform,
    devices: kind => attempt(() => readdirSync(join(classes, kind))),
    attribute: (...path) => attempt(() => readFileSync(join(classes, ...path), 'utf8').trim()),
    output: (command, args) =>
      new Promise<string>((resolve, reject) => {
        execFile(command, args, { timeout: COMMAND_MS, windowsHide: true }, (error, stdout) =>
          error ? reject(error) : resolve(stdout),
        ).stdin?.end() // PowerShell waits for the end of its input
        // A command that is missing, fails or takes too long means only that the value is unknown.
      }).catch(() => undefined),
  }
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    // A file that is missing or forbidden means only that the value is unknown.
    return undefined
  }
}
