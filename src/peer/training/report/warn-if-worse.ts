import type { ReportedSite, RunReport, SiteScores } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { isClearlyWorse } from '../../../run/records/best-scores.ts'
import { isLoss, signOf, valueIn, worsenedText } from '../../../run/records/criterion.ts'
import { REASONS } from '../../../run/records/result-text.ts'
import type { SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'

/**
 * Warns a site for which the run delivers a worse model than it began with. The sites decide on that model together, so
 * it may suit most of them, or they may have been unable to agree on a better one.
 */
export function warnIfWorse(
  {
    telemetry,
    transport,
    roster,
    pace,
  }: Pick<RunProgress, 'roster' | 'pace'> & Pick<SwarmMemberComponents, 'telemetry' | 'transport'>,
  { before, after, best, curve, criterion: declared }: SiteScores,
  { bestModel, sites, shards }: RunReport,
): void {
  // A lone site can always go back to its start, unless a host that had a share of that model is gone.
  if (pace.sites === 'replaceable' || (roster.withData.length === 0 && !shards)) return
  const criterion = declared ?? undefined
  const delivered = best?.model === bestModel ? best : undefined
  // The best model was measured as the validations were, on fewer examples than the first and the final one.
  const first = delivered && isLoss(criterion) ? curve[0]?.[1] : valueIn(before, criterion)
  const last = delivered ? (delivered.loss ?? undefined) : valueIn(after, criterion)
  if (delivered?.isStart || first === undefined || last === undefined || !isClearlyWorse(last, first, { criterion }))
    return
  const improved = sites.filter(
    site => signOf(criterion) * (valueIn(site.after, criterion)! - valueIn(site.before, criterion)!) < 0,
  )
  const own = sites.find(({ id }) => id === transport.id)
  const advice = adviceFor(own, 2 * improved.length > 1 + roster.withData.length)
  const losses = `its validation ${worsenedText(criterion)} from ${first.toFixed(3)} to ${last.toFixed(3)}`
  warn(telemetry, 'model-worse', `The model got worse on this site's data: ${losses}. ${advice}`)
}

function adviceFor(own: ReportedSite | undefined, hasImprovedAtMost: boolean): string {
  if (own?.missing) return `This site ${REASONS[own.missing]}, so the model lacks much of its work`
  return hasImprovedAtMost
    ? "It improved at most sites, so check this site's labels and how its data is prepared"
    : "Check the learning rate, and every site's labels, data and weight"
}
