import { release } from '../../../core/vectors/long-vector.ts'
import { copyOf, restoreModel } from '../../../run/checkpoint/model-state.ts'
import type { FinalShard } from '../../../run/checkpoint/shard-claims.ts'
import type { TrialScore } from '../../member/hosting.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Site } from '../../sites/roster.ts'
import { askUntil } from './assemble.ts'

// During training, the sites can score a split candidate only through the hosts' changing shards, and each site through
// other hosts. That is good enough to choose among candidates, but not to prefer one to the final model. So before a run
// delivers it, all hosts load the very values, and the sites measure those. Each peer's report says how far it has come.

export interface TrialComponents
  extends Pick<SwarmMemberComponents, 'trainer' | 'clock'>,
    Pick<RunProgress, 'roster' | 'reports' | 'ownReport'> {
  member: SwarmMember
}

const phaseOf = ({ report }: Site): FinalShard['trial'] => report?.finalShards?.[0]?.trial

function tell({ ownReport }: TrialComponents, trial: FinalShard['trial']): void {
  ownReport.tell({ finalShards: ownReport.told.finalShards?.map(shard => ({ ...shard, trial })) })
}

/** Whether another peer has begun a trial. Its new scores may already have changed this peer's view of the need. */
export const isTrialOpen = ({ roster }: TrialComponents): boolean =>
  roster.sites.some(site => roster.isPresent(site) && ['loaded', 'scored'].includes(phaseOf(site) ?? ''))

/** Tells the others not to wait for this peer. */
export const declineTrial = (components: TrialComponents): void => tell(components, 'declined')

/**
 * Puts this peer's share of the best model into the trainer until all sites have scored it, and then the final one again.
 * @param waitMs the longest wait for the other hosts to load theirs, and again for the sites' scores
 */
export async function tryOut(
  components: TrialComponents,
  { values, waitMs, score }: { values: Float32Array; waitMs: number; score: TrialScore },
  signal: AbortSignal,
): Promise<void> {
  const { trainer, roster, member } = components
  const state = await trainer.save()
  const final = await copyOf(trainer, state.parameters)
  try {
    await restoreModel(trainer, { ...state, parameters: values })
    tell(components, 'loaded')
    const called = (): Site[] => roster.sites.filter(site => site.hostsLaterShard && roster.isPresent(site))
    const hasAnswered = (site: Site): boolean => !site.hasFinished || phaseOf(site) !== undefined
    if (member.hasText) await askUntil(components, called(), hasAnswered, waitMs, signal)
    await score(values, member.hasText && called().every(site => phaseOf(site) === 'loaded'))
    if (member.hasText) tell(components, 'scored')
    const isThrough = (site: Site): boolean =>
      !site.hasFinished || site.hostsLaterShard === true || ['scored', 'declined'].includes(phaseOf(site) ?? '')
    await askUntil(components, roster.sites, isThrough, waitMs, signal)
  } finally {
    if (!member.hasText) declineTrial(components)
    await restoreModel(trainer, { ...(await trainer.save()), parameters: final }).finally(() => release(final))
  }
}
