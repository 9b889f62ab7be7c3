// These functions word two causes of a poor result that lie outside the model's version: a site that never took part, and a
// missing path between two sites.
import type { NamedSite, RunResult } from '../../core/events/telemetry.ts'
import type { Membership } from '../../network/membership/membership.ts'
import type { PeerId } from '../../network/transport.ts'
import { namesText } from '../../run/records/result-text.ts'
import type { Roster, Site } from '../sites/roster.ts'

/** The most pairs of sites that a remedy names. */
const MOST_PAIRS = 4

const tookPart = (site: Site): boolean => Boolean(site.hasParticipated || site.gone || site.hostsLaterShard)

/** Returns the sites that filled this one's `--wait-for`, and were gone before they had trained or averaged. */
export function failedJoiners(roster: Roster, quorum = 1): Site[] {
  // In a large swarm, a site does not know whether those beyond its neighbours have taken part.
  if (roster.isLarge) return []
  const lacking = Math.max(0, quorum - 1 - roster.sites.filter(tookPart).length)
  return roster.sites.filter(site => !tookPart(site) && !roster.isPresent(site) && !site.hasFinished).slice(0, lacking)
}

/** Says that a site has finished alone, although it waited for others; undefined if that is not so. */
export function aloneText(
  { sharedWith, notSharedWith }: Pick<RunResult, 'sharedWith' | 'notSharedWith'>,
  roster: Roster,
  quorum = 1,
): string | undefined {
  if (quorum < 2 || sharedWith.length + notSharedWith.length > 0 || roster.sites.some(tookPart)) return undefined
  const failed = failedJoiners(roster, quorum).map(({ peer }) => roster.named(peer))
  const cause =
    failed.length > 0
      ? `${namesText(failed)} joined, but stopped before training, and its own output says why`
      : 'Nobody else joined'
  return `This site finished alone, although it waited for ${quorum} sites. ${cause}. To include every site, train again once all are ready.`
}

/**
 * Names the pairs of sites that are both in the run and cannot reach each other; undefined if none is known.
 * @param isDivided whether the sites have ended with different models. Otherwise only a lasting lack of an own path counts.
 */
export function missingPathsText(
  { self, roster, membership }: { self: PeerId; roster: Roster; membership: Pick<Membership, 'unreachable'> },
  isDivided: boolean,
): string | undefined {
  const own = membership.unreachable().filter(({ isCertain }) => isCertain || isDivided)
  const pairs: NamedSite[][] = own.map(({ peer, name }) => [
    roster.named(self),
    roster.get(peer) ? roster.named(peer) : { peer, name: name ?? peer },
  ])
  // A site that has stopped is out of everybody's reach, so both ends must have been seen to finish.
  const hasFinished = (peer: PeerId): boolean => roster.get(peer)?.hasFinished === true
  for (const { peer, report } of isDivided ? roster.sites : [])
    for (const other of report?.unreachable ?? [])
      if (other !== peer && hasFinished(peer) && hasFinished(other))
        pairs.push([roster.named(peer), roster.named(other)])
  const texts = pairs.map(pair =>
    pair
      .map(({ name }) => name)
      .toSorted()
      .join(' and '),
  )
  const listed = [...new Set(texts)].slice(0, MOST_PAIRS).join(', or between ')
  if (!listed) return undefined
  return `The final mean needs all sites to reach each other, but there is no path between ${listed}. Open a TCP port at one of them, run \`murmur bootstrap\` where both reach it, or let a site that both reach relay (without --no-relay). Then run the same command again at every site.`
}
