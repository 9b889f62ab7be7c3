import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import * as z from 'zod'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { excludedBy } from '../../network/access/revocations.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { migrateEnrolledSite } from '../../run/migrations/enrolled.ts'
import { MOST_SITES } from '../../run/records/report-schema.ts'
import { readAnnouncement } from './announcement.ts'
import { siteResult, siteState } from './site-state.ts'

/** What a directory remembers of another enrolled site, which is one that joins each round by itself. */
const site = z.object({
  peer: z.string(),
  name: z.string(),
  /** The serial of the site's ticket. */
  serial: z.string(),
  address: z.string().optional(),
  /** The site's address through a relay. */
  relayed: z.string().optional(),
  state: siteState.optional(),
  finished: siteResult.optional(),
  /** The site's signed statement that it has left for good. */
  departure: z.string().optional(),
  /** When the site was last seen, in milliseconds since the Unix epoch. */
  seenAt: z.number(),
})

export type EnrolledSite = z.output<typeof site>

const contents = z.object({ sites: z.array(z.preprocess(migrateEnrolledSite, site)) })

const fileOf = ({ root }: RunPaths): string => join(root, 'enrolled.json')

/** Returns the peers and tickets that a directory knows to be removed, from its run and from announcements. */
export async function readRemoved(paths: RunPaths): Promise<Set<string>> {
  return new Set([...excludedBy(await readRevocations(paths)), ...((await readAnnouncement(paths))?.removed ?? [])])
}

/** Returns the other enrolled sites that this one has met, the latest first, including those that have left. */
export async function readMetSites(paths: RunPaths): Promise<EnrolledSite[]> {
  const { sites = [] } = (await readStored('enrolled', fileOf(paths), contents)) ?? {}
  const removed = sites.length > 0 ? await readRemoved(paths) : undefined
  return sites.filter(({ peer, serial }) => !removed?.has(peer) && !removed?.has(serial))
}

export async function readEnrolledSites(paths: RunPaths): Promise<EnrolledSite[]> {
  return (await readMetSites(paths)).filter(site => !hasDeparted(site))
}

export const hasDeparted = ({ departure }: EnrolledSite): boolean => departure !== undefined

/** A site that stays connected is written down again after this many milliseconds. */
export const SEEN_MS = 600_000

/** Stores what was heard of a site, unless it has left or nothing is new. @returns whether the file was written */
export async function noteEnrolledSite(paths: RunPaths, seen: EnrolledSite): Promise<boolean> {
  const sites = await readMetSites(paths)
  const known = sites.find(({ peer }) => peer === seen.peer)
  if (known && hasDeparted(known)) return false
  const next = { ...seen, finished: seen.finished ?? known?.finished }
  const isSame = known && isDeepStrictEqual(known, JSON.parse(JSON.stringify({ ...next, seenAt: known.seenAt })))
  if (isSame && seen.seenAt - known.seenAt < SEEN_MS) return false
  const others = sites.filter(each => each !== known)
  await writeStored('enrolled', fileOf(paths), { sites: [next, ...others].slice(0, MOST_SITES) })
  return true
}

/** Takes a site off the list. @returns whether the file was written */
export async function forgetEnrolledSite(paths: RunPaths, peer: string): Promise<boolean> {
  const sites = await readMetSites(paths)
  const others = sites.filter(each => each.peer !== peer)
  if (others.length === sites.length) return false
  await writeStored('enrolled', fileOf(paths), { sites: others })
  return true
}
