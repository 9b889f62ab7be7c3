import { existsSync, realpathSync } from 'node:fs'
import { delimiter, join, relative } from 'node:path'
import { isWheel } from './distribution.ts'

/**
 * Returns what to type instead of `murmur` in suggested commands, so that they run this program. The package `murmur`
 * belongs to somebody else, and npx fetches it where neither a clone nor an installed murmur-mesh has the command.
 * @param script the file that this process was started with
 */
export function commandName(environment: NodeJS.ProcessEnv = process.env, script = startedScript()): string {
  if (isWheel) return 'murmur'
  if (/[\\/]_npx[\\/]/.test(script)) return 'npx murmur-mesh'
  if (environment.npm_command !== undefined) return 'npx murmur'
  const folders = (environment.PATH ?? '').split(delimiter)
  return folders.some(folder => existsSync(join(folder, 'murmur'))) ? 'murmur' : `node ${relative('.', script)}`
}

/** Returns the real path of the started script. In a clone, npx starts it through a symbolic link. */
function startedScript(): string {
  return realpathSync(process.argv[1]!)
}
