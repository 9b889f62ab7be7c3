import { systemClock } from '../../core/clock.ts'
import { discard } from '../../core/debug-log.ts'
import type { MurmurError } from '../../core/errors.ts'
import { followFile } from '../../core/follow-file.ts'
import { RunAccess } from '../../network/access/run-access.ts'
import { readRevocations, saveRevocations } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'

/**
 * Opens a peer's access control, with the revocations in its run directory. Those that `murmur invite` adds count at
 * once, and those that other members know are stored.
 * @param onExcluded called when this peer itself is revoked
 * @param signal ends the watching of the file
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function openAccess(
  paths: RunPaths,
  onExcluded: (error: MurmurError) => void,
  signal: AbortSignal,
): Promise<RunAccess> {
  const access = new RunAccess(
    { clock: systemClock },
    {
      revocations: await readRevocations(paths),
      onExcluded,
      onRevocations: list => {
        saveRevocations(paths, list).catch(discard('saving revocations')) // other members still know
      },
    },
  )
  void followFile(systemClock, paths.revocations, async () => access.adopt(await readRevocations(paths)), signal)
  return access
}
