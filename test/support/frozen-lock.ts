import { writeFile } from 'node:fs/promises'
import { thisProcess } from '../../src/core/files/lock-owner.ts'

/** Writes the lock of a process that exists, but renews nothing. */
export async function frozenLock(path: string): Promise<void> {
  await writeFile(path, JSON.stringify(await thisProcess()))
}
