import type { EventFile } from '../sources/find-event-files.ts'
import type { PeerDigest } from './peer-digest.ts'

/** One peer's records and what they say in short. */
export interface PeerRecords {
  readonly file: EventFile
  readonly digest: PeerDigest
}

/**
 * How long a peer that did not stop may have lived after its latest event, in milliseconds. It records its memory every
 * five seconds.
 */
const UNRECORDED_MS = 12_000

/**
 * The records of a directory by run: those with the same run id that overlap in time. The same specification trained again, later,
 * is another run. Pure.
 */
export function groupRecords(records: readonly PeerRecords[]): PeerRecords[][] {
  const groups: PeerRecords[][] = []
  for (const same of Map.groupBy(records, ({ file }) => file.run).values()) {
    let end = Number.NEGATIVE_INFINITY
    for (const each of same.toSorted((one, other) => one.digest.from - other.digest.from)) {
      const { from, to, stopped } = each.digest
      if (from > end) groups.push([])
      groups.at(-1)!.push(each)
      end = Math.max(end, stopped ? to : to + UNRECORDED_MS)
    }
  }
  return groups
}

/**
 * Returns the folder that names a run: the one with all of its records and nobody else's, or else its first record's.
 * @param all every record in the directory
 */
export function folderOf(group: readonly PeerRecords[], all: readonly PeerRecords[]): string {
  const common = commonFolder(group)
  const others = all.some(each => !group.includes(each) && isWithin(each.file.folder, common))
  return others ? group.map(({ file }) => file.folder).sort()[0]! : common
}

/** Returns a run's files, with their folders relative to the one that holds them all. These folders name the peers. */
export function filesOf(group: readonly PeerRecords[]): EventFile[] {
  const common = commonFolder(group)
  return group.map(({ file }) => ({ ...file, folder: file.folder.slice(common.length).replace(/^\//, '') }))
}

function isWithin(folder: string, parent: string): boolean {
  return parent === '' || folder === parent || folder.startsWith(`${parent}/`)
}

export function commonFolder(group: readonly PeerRecords[]): string {
  const folders = group.map(({ file }) => file.folder).sort()
  const [first, last] = [folders[0]!, folders.at(-1)!.split('/')]
  const parts = first.split('/')
  const differs = parts.findIndex((part, i) => part !== last[i])
  return differs < 0 ? first : parts.slice(0, differs).join('/')
}
