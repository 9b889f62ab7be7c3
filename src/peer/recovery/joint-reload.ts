import type { SwarmMemberComponents } from '../member/swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import type { Site } from '../sites/roster.ts'

/** Reloads at different sites count as the same one if they are at most this many steps apart. */
const TOGETHER_STEPS = 3

const LOOK_MS = 250

type ReloadComponents = Pick<SwarmMemberComponents, 'clock' | 'transport'> &
  Pick<RunProgress, 'member' | 'plan' | 'pace' | 'roster' | 'reports' | 'pacer' | 'ownReport'>

/**
 * Finds out whether all sites' training loops have loaded other weights at the same point, as when each returns to its
 * best checkpoint. Call it after this site's loop has reloaded. It waits until the others have come as far.
 * @returns whether all others have reloaded too. If not, averaging would only half apply the reload.
 */
export async function isJointReload(
  { plan, roster, reports, pacer, pace, ownReport, member, clock, transport }: ReloadComponents,
  signal: AbortSignal,
): Promise<boolean> {
  const unit = pace.mode === 'free' ? 'step' : 'done'
  const at = unit === 'step' ? member.progress.step : plan.done
  const margin = ({ report }: Site): number =>
    TOGETHER_STEPS / (unit === 'step' ? 1 : Math.min(plan.stepsPerRun, report?.plan.steps ?? Infinity))
  const isAwaited = (site: Site): boolean =>
    site.hasParticipated &&
    member.membership.get(site.peer) !== undefined &&
    Math.abs((site.report?.reloadedAt ?? Infinity) - at) > margin(site)
  const hasPassed = (site: Site): boolean => {
    // In a short run, pacing may stop the other site before it gets past the margin.
    const isHeld = site.report?.wait?.sites.some(({ peer }) => peer === transport.id)
    return site.hasFinished || (site.report?.progress?.[unit] ?? 0) > at + (isHeld ? 0 : margin(site))
  }
  ownReport.tell({ reloadedAt: at })
  for (const end = clock.now() + pacer.awayMs; clock.now() < end; await clock.sleep(LOOK_MS, signal)) {
    await Promise.all(roster.sites.filter(isAwaited).map(({ peer }) => reports.exchangeReports(peer, signal)))
    const awaited = roster.sites.filter(isAwaited)
    if (awaited.length === 0) return true
    if (awaited.some(hasPassed)) break
  }
  ownReport.tell({ reloadedAt: undefined })
  return false
}
