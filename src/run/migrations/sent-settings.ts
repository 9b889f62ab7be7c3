import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isWider } from '../../core/model/audience.ts'
import { readRunSpecification, runPaths } from '../checkpoint/run-directory.ts'
import { readSharing, wasTrainedAlone } from '../checkpoint/sharing.ts'
import type { Exposure } from '../own-data/consent-gate.ts'
import { detailsInSettings } from '../own-data/find-exposed.ts'
import type { SiteData } from '../own-data/site-data.ts'

/**
 * Whether the run in a directory has already sent all personal details of a start's settings to the same audience.
 * Releases up to 0.10.0 sent them without a question, and so stored no answer.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function hasSentSettings(
  root: string,
  { audience, inSettings = [] }: Exposure,
  files: SiteData,
): Promise<boolean> {
  if (inSettings.length === 0 || !existsSync(join(root, 'members.txt'))) return false
  const [stored, sharedWith] = [await readRunSpecification(runPaths(root)), await readSharing(root)]
  if (!stored || !sharedWith || isWider(audience, sharedWith) || (await wasTrainedAlone(root))) return false
  const sent = new Set((await detailsInSettings(stored, files)).map(({ hash }) => hash))
  return inSettings.every(({ hash }) => sent.has(hash))
}
