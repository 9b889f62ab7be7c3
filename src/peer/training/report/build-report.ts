import type { Account } from '../../../core/events/account.ts'
import type { Incident, ReportedSite, RunReport, SiteScores } from '../../../core/events/run-report.ts'
import type { ReportEvent, RunResult } from '../../../core/events/telemetry.ts'
import { agreedBest, clearlyLowerLoss } from '../../../run/records/best-scores.ts'
import { MOST_SITES } from '../../../run/records/report-schema.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Site } from '../../sites/roster.ts'

const SITES_IN_EVENT = 32

const UNKNOWN: SiteScores = { steps: null, before: null, after: null, measuredLate: false, withheld: false, curve: [] }

/**
 * Builds the run's final report, with one row of scores for each site.
 * @param own this site's scores; undefined for a host without data, which has no row
 * @param earlier an earlier report, which supplies the sites that have left, if it is about the same model
 */
export function buildReport(
  {
    roster,
    plan,
    earlyEnd,
    deliveries,
    accounts,
  }: Pick<RunProgress, 'roster' | 'plan' | 'earlyEnd' | 'deliveries' | 'accounts'>,
  result: RunResult,
  { self, own }: { self: string; own: SiteScores | undefined },
  earlier: RunReport | undefined,
): RunReport {
  const listed = new Set([...result.sharedWith, ...result.notSharedWith, ...result.missing].map(({ peer }) => peer))
  const accountOf = (peer: string): Pick<ReportedSite, 'account'> => {
    const { status, report } = roster.get(peer) ?? {}
    const account = accounts.closed.get(peer) ?? report?.result?.account ?? status?.account
    // The row has the site's scores already, and what held only for a moment does not belong into it.
    const {
      heldOut: _,
      isIdle: _idle,
      isStalled: _stalled,
      without: _without,
      hasSpike: _spike,
      ...lasting
    } = account ?? {}
    return account ? { account: lasting as Account } : {}
  }
  // A volunteer or a peer of a shared corpus may leave at any time, but its steps stay in the model.
  const hasTrained = ({ hasParticipated, status }: Site): boolean => hasParticipated && status?.account !== undefined
  const others = roster.withData
    .filter(site => listed.has(site.peer) || site.report?.result?.scores?.after || hasTrained(site))
    .map(({ peer, report, status }) => ({
      id: peer,
      name: roster.named(peer).name,
      examples: report?.plan.examples ?? null,
      ...(report?.delivery && { delivery: report.delivery }),
      ...(report?.result?.scores ?? { ...UNKNOWN, steps: report?.progress?.step ?? status?.step ?? null }),
    }))
  const delivered = deliveries.own && { delivery: deliveries.own }
  const row = own && { id: self, name: roster.named(self).name, ...own, examples: plan.examples ?? null, ...delivered }
  const sites = [...(row ? [row] : []), ...others].map(site => ({
    ...site,
    ...accountOf(site.id),
    share: null,
    otherModel: result.notSharedWith.some(({ peer }) => peer === site.id),
    missing: result.missing.find(({ peer }) => peer === site.id)?.reason ?? null,
  }))
  const { stoppedAt, isOrdered } = earlyEnd
  // The organizer's order to stop finds the sites at slightly different points, so the report gives the furthest.
  const points = [stoppedAt, ...result.sharedWith.map(({ peer }) => roster.get(peer)?.report?.stoppedAt)]
  const stop = isOrdered
    ? { stoppedAt: Math.max(...points.map(at => at ?? 0)), stoppedBy: 'organizer' as const }
    : { stoppedAt: stoppedAt ?? null }
  // A site that has dropped out of the run cannot deliver its model, and has no say in the choice.
  const holders = new Set([self, ...result.sharedWith.map(({ peer }) => peer)])
  const hasSay = ({ id, missing, after }: (typeof sites)[number]): boolean =>
    holders.has(id) || (!missing && (listed.has(id) || after !== null))
  // Nor has a volunteer, whose page stores no model.
  const bestModel = agreedBest(sites.filter(site => hasSay(site) && !roster.get(site.id)?.status?.isVolunteer))
  const report = mergeReports(earlier, { model: result.model, bestModel, ...stop, sites, shards: result.shards }, self)
  if (report.bestModel || clearlyLowerLoss(report.sites)) return report
  return { ...report, sites: report.sites.map(({ best: _, ...site }) => site) }
}

/**
 * Merges a later report into an earlier one about the same model. The later one's author is believed only about itself,
 * and about sites of which no results are known yet.
 */
export function mergeReports(earlier: RunReport | undefined, later: RunReport, author: string): RunReport {
  const known = earlier?.model === later.model ? earlier : undefined
  const rows = new Map(known?.sites.map(site => [site.id, site]))
  for (const site of later.sites) {
    const row = rows.get(site.id)
    const isNews = row ? site.id === author || (site.after && !row.after) : rows.size < MOST_SITES
    // A site that returns after the end may have made steps that the model never got.
    const steps = row?.steps ?? (known && site.missing ? 0 : site.steps)
    const [delivery, account] = [site.delivery ?? row?.delivery, row?.account ?? site.account]
    // A measurement can fail, as when a stage's host has left. The earlier one of the same model then still holds.
    const scores = row && !site.withheld && { before: site.before ?? row.before, after: site.after ?? row.after }
    if (isNews)
      rows.set(site.id, {
        ...site,
        ...scores,
        name: row?.name ?? site.name,
        steps,
        ...(delivery && { delivery }),
        ...(account && { account }),
      })
  }
  const total = rows.values().reduce((sum, { steps }) => sum + (steps ?? 0), 0)
  const sites = Array.from(rows.values(), site => ({
    ...site,
    share: site.steps === null || total === 0 ? null : site.steps / total,
  }))
  sites.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const { bestModel, stoppedAt, stoppedBy } = known ?? later
  return {
    model: later.model,
    ...(bestModel && { bestModel }),
    stoppedAt,
    ...(stoppedBy && { stoppedBy }),
    sites,
    ...(later.shards && { shards: later.shards }),
  }
}

const latestOfKinds = (all: readonly Incident[]): Incident[] => [
  ...new Map(all.map(each => [each.kind, each])).values(),
]

/** Returns a short form of the report for the event log: the first sites only, and without their curves. */
export function reportEvent({ sites, ...report }: RunReport): ReportEvent {
  const listed = sites
    .slice(0, SITES_IN_EVENT)
    .map(site => ({ ...site, curve: [], ...(site.incidents && { incidents: latestOfKinds(site.incidents) }) }))
  return { type: 'report', ...report, sites: listed, omitted: sites.length - listed.length }
}
