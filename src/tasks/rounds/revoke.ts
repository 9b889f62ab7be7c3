import { existsSync } from 'node:fs'
import { MurmurError } from '../../core/errors.ts'
import { distinctName, PEER_ID } from '../../core/mesh/peer-name.ts'
import { orderRevocation, type Told } from '../../peer/orders/give-order.ts'
import { type NewInvitations, removalEntries, renewInvitations } from '../../peer/orders/remove-site.ts'
import { readEnrolledSites } from '../../peer/rounds/enrolled-sites.ts'
import { ownRun } from '../../peer/rounds/invite.ts'
import { announceNow } from '../../peer/rounds/organize.ts'
import { isInvitation, parseRevocable } from '../../run/access/invitation.ts'
import { readEarlierSites } from '../../run/checkpoint/earlier-sites.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readEvents } from '../../run/records/read-events.ts'
import { namesText } from '../../run/records/result-text.ts'

/**
 * Revokes a site or an invitation, also for later rounds.
 * @param text a site's name or id, or an invitation or its serial
 */
export async function revoke(
  directory: string,
  text: string,
  signal: AbortSignal,
): Promise<{ revoked: string; told: Told; name?: string | undefined } & Partial<NewInvitations>> {
  await ownRun(runPaths(directory))
  const isName = !isInvitation(text) && !PEER_ID.test(text)
  const named = isName ? await siteNamed(directory, text) : undefined
  const who = named ?? parseRevocable(text)
  const isSite = PEER_ID.test(who)
  let inRun: Told = null
  // The enrolled sites are heard first, so that those which have enrolled in the organizer's absence stay members.
  const order = async () => {
    inRun = await orderRevocation(
      directory,
      isSite ? heard => removalEntries(runPaths(directory), who, heard) : who,
      signal,
    )
    return {}
  }
  // Between rounds, only the sites that wait for the next one answer.
  const told = (await announceNow(runPaths(directory), order, signal)) || inRun
  const result = { revoked: who, told, name: named && text }
  return isSite ? { ...result, ...(await renewInvitations(runPaths(directory))) } : result
}

/**
 * Looks up a site by its name, among those that the directory has recorded.
 * @returns the site's peer id, or undefined if `text` is the serial of an invitation
 * @throws MurmurError `USAGE`
 */
async function siteNamed(directory: string, text: string): Promise<string | undefined> {
  const absent = [...(await readEarlierSites(runPaths(directory))), ...(await readEnrolledSites(runPaths(directory)))]
  const names = new Map(absent.map(({ peer, name }) => [peer, name]))
  let self: string | undefined
  const { events } = runPaths(directory)
  for await (const event of existsSync(events) ? readEvents(events) : []) {
    if (event.type === 'status' && event.name) names.set(event.peer, event.name)
    if (event.type !== 'peer') continue
    self = event.by
    names.set(self, event.name)
  }
  const all = [...names].map(([peer, name]) => ({ peer, name, full: distinctName(name, peer) }))
  const found = all.filter(({ name, full }) => text === name || text === full)
  const refuse = (message: string): never => {
    throw new MurmurError({ code: 'USAGE', message })
  }
  if (found.length > 1)
    refuse(`Several sites are called ${text}: expected one of ${namesText(found.map(({ full }) => ({ name: full })))}`)
  if (found[0])
    return found[0].peer === self ? refuse(`${text} is this directory's own site: use \`murmur leave\``) : found[0].peer
  // A serial is recognized last, because the default name of a site in a container looks the same.
  if (/^[0-9a-f]{12}$/.test(text)) return undefined
  const known = namesText(all.filter(({ peer }) => peer !== self)) || 'no other site'
  return refuse(
    `Expected a site's name or peer id, or an invitation or its serial, got ${JSON.stringify(text.slice(0, 64))}; this directory knows ${known}`,
  )
}
