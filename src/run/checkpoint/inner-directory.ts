import { existsSync, globSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** For a folder that holds run directories, as the demo's does, returns advice to pass one of those. */
export function innerDirectoryHint(folder: string): string | undefined {
  if (existsSync(join(folder, 'checkpoints'))) return undefined // a run directory itself
  const [first] = globSync('*/checkpoints', { cwd: folder }).sort()
  return first && `pass one of the run directories in it, such as ${join(folder, dirname(first))}`
}
