import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { MurmurError } from '../core/errors.ts'
import { distinctName, PEER_ID } from '../core/peer-name.ts'
import { endEnrolment, leaveRun, orderEnd, orderRevocation, type Told } from '../peer/orders/give-order.ts'
import { orderReset } from '../peer/orders/order-reset.ts'
import { orderRollback } from '../peer/orders/order-rollback.ts'
import { type NewInvitations, removalEntries, renewInvitations } from '../peer/orders/remove-site.ts'
import { readEnrolledSites } from '../peer/rounds/enrolled-sites.ts'
import { readEnrolment } from '../peer/rounds/enrolment.ts'
import { ownRun } from '../peer/rounds/invite.ts'
import { announceNow } from '../peer/rounds/organize.ts'
import { isInvitation, parseInvitation, parseRevocable } from '../run/access/invitation.ts'
import { readEarlierSites } from '../run/checkpoint/earlier-sites.ts'
import { readRunSpecification, runPaths } from '../run/checkpoint/run-directory.ts'
import { readEvents } from '../run/records/read-events.ts'
import { namesText } from '../run/records/result-text.ts'
import type { CommandContext } from './command.ts'

/** Runs `murmur stop`: signs the organizer's order to end the run, and says who has heard it. */
export async function stopRun({ output, signal }: CommandContext, directory: string): Promise<void> {
  const told = await orderEnd(directory, signal)
  const round = (await readRunSpecification(runPaths(directory)))?.round ?? 1
  output.result({ stopped: true, told }, () => 'Ordered the run to end, with one model and its report')
  output.line(toldText(told))
  output.line(`To train longer, repeat the start command with --round ${round + 1} once it has ended.`)
}

/** Runs `murmur rollback`: orders all sites back to the checkpoint `to`, or to the best model. */
export async function rollBack({ output, signal }: CommandContext, directory: string, to?: string): Promise<void> {
  const order = await orderRollback(directory, to, signal)
  output.result(order, () => `Ordered all sites back to the model of step ${order.step}, from ${order.path}`)
  output.line(
    order.told === null
      ? "This directory's peer goes back now, and the others fetch the model from it."
      : "Start this directory's peer again: the others fetch the model from it.",
  )
  output.line(`To undo this, repeat the command with --to ${join(directory, 'own-model')}`)
}

/** Runs `murmur reset`: orders a lost stage, slice or expert to be trained from the beginning. */
export async function resetShard({ output, signal }: CommandContext, directory: string, shard: string): Promise<void> {
  const told = await orderReset(directory, shard, signal)
  output.result(
    { reset: shard, told },
    () => `The next host of ${shard} begins anew, unless the last one returns or a member has a recent copy`,
  )
  output.line(toldText(told))
  output.line(`If no peer is waiting to take it, start one with --host ${shard}.`)
}

/**
 * Revokes a site or an invitation, also for later rounds, and returns the lines to print.
 * @param text a site's name or id, or an invitation or its serial
 */
export async function revoke(
  directory: string,
  text: string,
  signal: AbortSignal,
): Promise<{ revoked: string; told: Told; lines: string[] } & Partial<NewInvitations>> {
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
  const lines = [named ? `Removed ${text} (${who})` : `Revoked ${who}`, toldText(told)]
  if (!isSite) return { revoked: who, told, lines }
  const { invitation, standing } = await renewInvitations(runPaths(directory))
  lines.push(
    'The invitations so far now admit only the other members, apart from those made with --for.',
    `Newcomers, and commands such as \`murmur status\`, need ${invitation ? `this one:\n  '${invitation}'` : 'a new one from `murmur invite`.'}`,
    ...(standing ? [`To enrol for all rounds, with \`murmur join --stay\`:\n  '${standing}'`] : []),
  )
  return { revoked: who, told, invitation, standing, lines }
}

/** Runs `murmur leave`: withdraws this site from its run for good, and an enrolled site from all later rounds. */
export async function leave(
  { output, signal }: CommandContext,
  directory: string,
  invitation: string | undefined,
): Promise<void> {
  const paths = runPaths(directory)
  const enrolment = await readEnrolment(paths)
  if (enrolment) {
    const told = await endEnrolment(paths, enrolment, signal)
    output.result({ left: true, told }, () => 'This site leaves all rounds for good')
    return output.line(
      told === null
        ? '`murmur join --stay` tells the others, and exits once the organizer has heard it.'
        : toldText(told),
    )
  }
  const told = await leaveRun(directory, invitation === undefined ? undefined : parseInvitation(invitation), signal)
  output.result({ left: true, told }, () => 'This site leaves the run for good')
  output.line(toldText(told))
}

function toldText(told: Told): string {
  if (told === null) return "This directory's peer tells the others within a second."
  if (told === 0) return 'No member answered: repeat this command when one is running.'
  return `Told ${told === 1 ? '1 member, which passes' : `${told} members, which pass`} it on.`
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
