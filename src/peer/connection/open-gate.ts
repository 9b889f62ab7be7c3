import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { followFile } from '../../core/files/follow-file.ts'
import { MOST_BYTES } from '../../core/files/read-small-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { systemClock } from '../../core/time/clock.ts'
import { AdmissionGate } from '../../network/admission.ts'
import { listRule, PeerList } from '../../network/peer-list.ts'

export interface AdmissionOptions {
  allow?: string[]
  deny?: string[]
}

/**
 * Opens a gate that admits peers by the lists of `--allow` and `--deny`. An entry `@path` names a file, which is read
 * again whenever it changes.
 * @returns undefined if there is neither list
 * @throws MurmurError `USAGE`, `STORAGE_FAILED`
 */
export async function openGate(options: AdmissionOptions, signal: AbortSignal): Promise<AdmissionGate | undefined> {
  const { allow, deny } = options
  if (!allow && !deny) return undefined
  const read = async () =>
    listRule({ ...(allow && { allow: await listOf(allow) }), ...(deny && { deny: await listOf(deny) }) })
  let rule = await read()
  for (const file of [...(allow ?? []), ...(deny ?? [])].filter(isFile)) {
    const renew = async () => {
      rule = await read()
    }
    void followFile(systemClock, file.slice(1), renew, signal)
  }
  return new AdmissionGate(request => rule(request))
}

async function listOf(entries: readonly string[]): Promise<PeerList> {
  return new PeerList(
    (await Promise.all(entries.map(entry => (isFile(entry) ? linesOf(entry.slice(1)) : entry)))).flat(),
  )
}

function isFile(entry: string): boolean {
  return entry.startsWith('@')
}

/** Returns the entries of a list file, one a line, without the comments that begin with `#`. */
async function linesOf(path: string): Promise<string[]> {
  const text = await readEditedFile(path, MOST_BYTES.long).catch(failedTo('read', path))
  return text.split('\n').flatMap(line => line.replace(/#.*/, '').trim() || [])
}
