import { existsSync } from 'node:fs'
import { saveFile } from '../../core/files/replace-file.ts'
import { readIfPresent } from '../../core/files/storage.ts'
import { removalOf } from '../../network/access/revocations.ts'
import { encodeTicket } from '../../network/access/ticket.ts'
import type { PeerId } from '../../network/transport.ts'
import { formatInvitation } from '../../run/access/invitation.ts'
import { groupId, readRevocations, shownTicket } from '../../run/access/run-key.ts'
import { readEarlierSites } from '../../run/checkpoint/earlier-sites.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { readEvents } from '../../run/records/read-events.ts'
import { readEnrolledSites, readRemoved } from '../rounds/enrolled-sites.ts'
import { isEnrolled } from '../rounds/enrolment.ts'
import { knownAddresses, ownRun } from '../rounds/invite.ts'

/**
 * Returns the entries that remove a site. It may know any invitation that is not for one peer, so all of those are
 * closed to every identity but the members'. A member has sent heartbeats or has enrolled, which an observer has not.
 * @param heard the members that are there now, which the directory may not have recorded
 */
export async function removalEntries(paths: RunPaths, site: PeerId, heard: readonly PeerId[]): Promise<string[]> {
  return removalOf(await readRevocations(paths), site, [...heard, ...(await recordedMembers(paths))])
}

/** Returns the members that a directory knows, those that it can least do without first. */
async function recordedMembers(paths: RunPaths): Promise<PeerId[]> {
  const sites = [...(await readEnrolledSites(paths)), ...(await readEarlierSites(paths))]
  const seen = new Set<PeerId>()
  for await (const event of existsSync(paths.events) ? readEvents(paths.events) : []) {
    // The directory's own peer counts too: it may have joined by an invitation, and been given the key later.
    const peer = event.type === 'membership' || event.type === 'status' ? event.peer : event.by
    seen.delete(peer)
    seen.add(peer)
  }
  return [...sites.map(({ peer }) => peer), ...[...seen].reverse()]
}

export interface NewInvitations {
  /** The invitation to the run; null if its peer has never been reachable. */
  invitation: string | null
  /** The invitation to all rounds; null unless the directory leads rounds for enrolled sites. */
  standing: string | null
}

/** Returns the invitations that take the place of the closed ones, and puts the run's into invitations.txt. */
export async function renewInvitations(paths: RunPaths): Promise<NewInvitations> {
  const { key, run } = await ownRun(paths)
  const ticket = shownTicket(key, run, (await readRevocations(paths))?.revoked)
  const stored = await readIfPresent(paths.invitations)
  if (!stored) return { invitation: null, standing: null }
  const renewed = stored.replaceAll(new RegExp(`(?<=#${run}\\.).+`, 'g'), encodeTicket(ticket))
  await saveFile(paths.invitations, renewed, { what: 'write the invitations', mode: 0o600 })
  const [addresses, group] = [await knownAddresses(paths), groupId(key.publicKey)]
  const standing = isEnrolled(paths) && shownTicket(key, group, [...(await readRemoved(paths))])
  return {
    invitation: formatInvitation(addresses, run, ticket),
    standing: standing ? formatInvitation(addresses, group, standing) : null,
  }
}
