import type { MissingSite, NamedSite, RunResult } from '../../core/events/telemetry.ts'
import type { Ending } from '../member/ending.ts'
import type { Site } from '../sites/roster.ts'
import { isHardlyAveraged } from '../sites/versions/model-version-tracker.ts'
import { hasCaughtUp, lackingWork, type WorkFacts } from './missing-work.ts'
import { type Lack, type Views, verdictOf } from './verdict.ts'

/** Up to this many sites are all asked for their result. Beyond it, a mean's members hold it unless they deny that. */
export const ALL_ASKED = 32

export type SiteAtEnd = Site & Record<'isPresent' | 'isRefused' | 'hasSameFrozen', boolean>

export interface EndFacts extends Pick<RunResult, 'model' | 'shards'>, WorkFacts {
  isDistinct: boolean
  self: NamedSite
  sites: readonly SiteAtEnd[]
  ending: Ending
  /** The result of a finished run that was started again. It has met nobody, and its model is what it was. */
  earlier: RunResult | undefined
  views: Views
  /** How many holders have watched each site. */
  watchers: number
}

/** Decides who ends with the same model, and whose data that lacks. */
export function judgeResult(facts: EndFacts): Omit<RunResult, 'remedy'> {
  const { model, sites, ending, earlier, views, shards } = facts
  const those = (wanted: 'same' | 'other'): NamedSite[] =>
    sites.filter(site => modelOf(site, facts) === wanted).map(({ peer, name }) => ({ peer, name }))
  const unmet = earlier?.sharedWith.filter(({ peer }) => !sites.some(site => site.peer === peer)) ?? []
  const voted = verdictOf(views, facts.watchers).filter(lack => !hasCaughtUp(lack, facts))
  const all = [...voted, ...lackingWork(facts), ...neverAveraged(facts)]
  const missing = all
    .filter((lack, i) => all.findIndex(({ peer }) => peer === lack.peer) === i)
    .sort((a, b) => (a.peer < b.peer ? -1 : 1))
    .flatMap(lack => named(lack, facts))
  return {
    model,
    finalMean: ending.isMean || (earlier?.finalMean ?? false),
    sharedWith: [...those('same'), ...unmet],
    notSharedWith: those('other'),
    missing: earlier && views.size <= earlier.sharedWith.length ? earlier.missing : missing,
    refusedMean: ending.refusedMean ?? earlier?.refusedMean,
    ...(shards && { shards }),
  }
}

/** Where exchanges were too rare, only the final mean brings a site's work, so one with another model is missing. */
function neverAveraged(facts: EndFacts): Lack[] {
  const { sites, self, statements, ending, isDistinct, isReplicated } = facts
  if (!isDistinct || isReplicated || !ending.expectsMean) return []
  const own = statements.get(self.peer)?.account
  return sites.flatMap(site => {
    const theirs = site.report?.result?.account ?? site.status?.account
    const isUnmixed = [own, theirs].some(account => isHardlyAveraged(account?.unmixed))
    return isUnmixed && modelOf(site, facts) === 'other' ? { peer: site.peer, reason: 'not-averaged' } : []
  })
}

function modelOf(site: SiteAtEnd, facts: EndFacts): 'same' | 'other' | 'unknown' | 'irrelevant' {
  const { ending, earlier, shards } = facts
  const isMember = ending.members.includes(site.peer)
  // A mean reaches all its members, but a site may fail to complete a shared or split model.
  const isPresumed = ending.isMean && isMember && (!(facts.isReplicated || shards) || ending.members.length > ALL_ASKED)
  const isConfirmed = ending.holders?.includes(site.peer) || earlier?.sharedWith.some(({ peer }) => peer === site.peer)
  const hasHash = site.report?.result ? site.report.result.model === facts.model : isPresumed || isConfirmed
  if (hasHash && site.hasSameFrozen) return 'same'
  // Silence is no evidence of another model.
  if (!hasHash && !site.report?.result && (shards ? site.hasFinished : ending.isMean && isMember)) return 'unknown'
  const isExpected = (facts.isDistinct && !site.hostsLaterShard) || site.isPresent || isMember
  return (site.hasParticipated || site.isRefused) && !site.gone && isExpected ? 'other' : 'irrelevant'
}

/** A site that came late has not met those that went before, and takes two others' word for them. */
function named(lack: Lack, { self, sites, views }: EndFacts): MissingSite | [] {
  const met = [...(views.has(self.peer) ? [self] : []), ...sites].find(({ peer }) => peer === lack.peer)
  const [, heard] = [...views.values()].flatMap(view => view.find(({ peer }) => peer === lack.peer)?.name ?? [])
  const name = met?.name ?? heard
  const reason = sites.find(({ peer }) => peer === lack.peer)?.gone?.reason
  return name ? { ...lack, name, ...(reason && !views.has(lack.peer) && { reason }) } : []
}
