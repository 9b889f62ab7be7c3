import { join } from 'node:path'
import * as z from 'zod'
import { readStored, writeStored } from '../../core/stored-json.ts'
import { excludedBy } from '../../network/access/revocations.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { MOST_SITES } from '../../run/records/report-schema.ts'
import { readAnnouncement } from './announcement.ts'

const site = z.object({
  peer: z.string(),
  name: z.string(),
  /** Of its ticket. */
  serial: z.string(),
  address: z.string().optional(),
  /** Milliseconds since the Unix epoch. */
  seenAt: z.number(),
})

export type EnrolledSite = z.output<typeof site>

const contents = z.object({ sites: z.array(site) })

const fileOf = ({ root }: RunPaths): string => join(root, 'enrolled.json')

/** Peers and tickets that a directory knows to be removed, from its run and from announcements. */
export async function readRemoved(paths: RunPaths): Promise<Set<string>> {
  return new Set([...excludedBy(await readRevocations(paths)), ...((await readAnnouncement(paths))?.removed ?? [])])
}

/** The other enrolled sites that this one has met, the latest first. */
export async function readEnrolledSites(paths: RunPaths): Promise<EnrolledSite[]> {
  const { sites = [] } = (await readStored('enrolled', fileOf(paths), contents)) ?? {}
  const removed = sites.length > 0 ? await readRemoved(paths) : undefined
  return sites.filter(({ peer, serial }) => !removed?.has(peer) && !removed?.has(serial))
}

/** A site that stays connected is written down again after this many milliseconds. */
const SEEN_MS = 600_000

export async function noteEnrolledSite(paths: RunPaths, seen: EnrolledSite): Promise<void> {
  const sites = await readEnrolledSites(paths)
  const known = sites.find(({ peer }) => peer === seen.peer)
  const isSame = known?.name === seen.name && known.address === seen.address && known.serial === seen.serial
  if (isSame && seen.seenAt - known.seenAt < SEEN_MS) return
  const others = sites.filter(each => each !== known)
  await writeStored('enrolled', fileOf(paths), { sites: [seen, ...others].slice(0, MOST_SITES) })
}
