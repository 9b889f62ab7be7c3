import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { readSystem, type System } from '../../src/peer/training/resources/read-system.ts'

interface MockSystem extends System {
  /** Writes attributes of a device, such as `powercap/intel-rapl:0`. */
  set(device: string, attributes: Record<string, string | number>): void
}

/** A sysfs tree in a folder. @param outputs by the beginning of a command line */
export function mockSystem(
  t: ExecutionContext,
  platform: NodeJS.Platform = 'linux',
  outputs: Record<string, string> = {},
): MockSystem {
  const root = mkdtempSync(join(tmpdir(), 'murmur-sysfs-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  return {
    ...readSystem(root),
    platform,
    output: async (command, args) =>
      Object.entries(outputs).find(([line]) => [command, ...args].join(' ').startsWith(line))?.[1],
    set(device, attributes) {
      mkdirSync(join(root, device), { recursive: true })
      for (const [name, value] of Object.entries(attributes)) writeFileSync(join(root, device, name), `${value}\n`)
    },
  }
}
