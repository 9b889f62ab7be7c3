import { join } from 'node:path'
import { cacheDirectory } from '../../core/cache-directory.ts'

/** Returns the folders in which a trainer on this machine finds its files, and caches tokenised text. */
export function trainerFolders(): { directory: string; cache: string } {
  return { directory: process.cwd(), cache: join(cacheDirectory(process.env), 'tokens') }
}
