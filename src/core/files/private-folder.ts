import { chmodSync, statSync } from 'node:fs'

/** The mode bit of a folder in which all accounts have files, such as /tmp. */
const STICKY = 0o1000

/** Takes a folder's permissions away from all accounts but its owner. */
export function closeToOthers(folder: string): void {
  try {
    const { mode } = statSync(folder)
    if (!(mode & STICKY)) chmodSync(folder, mode & 0o7700)
  } catch {
    // Some file systems have no modes, and the folder of another account is for that account to close.
  }
}
