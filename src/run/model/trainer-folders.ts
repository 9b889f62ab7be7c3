import { privateCache } from '../../core/files/cache-directory.ts'

/** Returns the folders in which a trainer on this machine finds its files, and caches tokenised text. */
export function trainerFolders(): { directory: string; cache: string } {
  return { directory: process.cwd(), cache: privateCache('tokens') }
}
