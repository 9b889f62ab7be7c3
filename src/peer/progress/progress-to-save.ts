import type { RunResult } from '../../core/telemetry.ts'
import type { SavedProgress } from '../../run/checkpoint/saved-progress.ts'
import { hasSites } from '../../run/specification/sites.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { ModelVersionTracker } from '../sites/versions/model-version-tracker.ts'
import type { PeerModelTracker } from '../sites/versions/peer-model-tracker.ts'
import type { EarlyEnd } from './early-end.ts'

interface SiteProgress {
  plan: SitePlan
  roster: Roster
  history: ModelVersionTracker
  models: PeerModelTracker
  earlyEnd: EarlyEnd
  result: RunResult | undefined
}

/** Returns what a checkpoint stores about a site's place in its run; undefined where its step says it all. */
export function progressToSave(
  progress: SiteProgress,
  member: Pick<SwarmMember, 'hosting' | 'isLeftOut'>,
  isAlone: boolean | undefined,
): SavedProgress | undefined {
  const { history, models, result } = progress
  const parts = member.hosting.versions?.save()
  const plan = planToSave(progress, member.isLeftOut)
  const saved = parts ? { sites: [], result, ...plan, parts } : plan
  return (models.areCompared && (saved || !isAlone)) || history.rollbacks > 0
    ? { sites: [], ...saved, modelVersion: history.version, ...(history.unshared && { unshared: history.unshared }) }
    : saved
}

function planToSave({ plan, roster, earlyEnd, result }: SiteProgress, isLeftOut: boolean): SavedProgress | undefined {
  const { done, steps, ownSteps, pace } = plan
  const { stoppedAt, isOrdered } = earlyEnd
  const sites = hasSites(pace) ? roster.save() : []
  if (isLeftOut && !result && !plan.cut.aborted) return { done, steps, ownSteps, sites, isLeftOut }
  if (plan.cut.aborted) return { done: 1, isCut: true, stoppedAt, isOrdered, steps, ownSteps, sites, result }
  if (pace.mode !== 'free') return { done, steps, ownSteps, sites, result }
  return sites.length > 0 || result?.finalMean ? { sites, result } : undefined
}
