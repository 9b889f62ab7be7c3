import childProcess, { type SpawnOptions } from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'

export const MURMUR = join(import.meta.dirname, '../../../bin/murmur.js')

/**
 * From now on, the murmur commands that this process starts, such as the peers of a demo, run in warm processes too. One that has a
 * launcher or loads a module first still gets a new process.
 */
export function keepChildrenWarm(): void {
  childProcess.spawn = new Proxy(childProcess.spawn, {
    apply(spawn, _, [program, args, options]: [string, string[], SpawnOptions]) {
      if (program !== process.execPath || args?.[0] !== MURMUR) return spawn(program, args, options)
      return spawn(program, args.with(0, join(import.meta.dirname, 'run-command.ts')), options)
    },
  })
  syncBuiltinESMExports()
}
