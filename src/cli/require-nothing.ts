import { readdir, stat } from 'node:fs/promises'
import { MurmurError } from '../core/errors.ts'

/**
 * Refuses to overwrite a file or folder. Call it before writing there. An empty folder is no obstacle.
 * @throws MurmurError `USAGE`
 */
export async function requireNothing(path: string): Promise<void> {
  const stats = await stat(path).catch(() => undefined) // what cannot be looked at cannot be written to either
  if (!stats || (stats.isDirectory() && (await readdir(path)).length === 0)) return
  throw new MurmurError({ code: 'USAGE', message: `${path} already exists; --force overwrites it`, details: { path } })
}
