import type { PeerId } from '../../../network/transport.ts'
import { LATE_WORK } from '../../member/ending.ts'
import type { SwarmMember } from '../../member/swarm-member.ts'
import { isLeftOut } from '../../member/vitals.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Site } from '../../sites/roster.ts'

type ScorerComponents = Pick<RunProgress, 'plan' | 'roster'> & { member: SwarmMember }

/**
 * Returns the other peers that take part in a candidate for the best model: those that train this model and can store
 * it. In a large swarm these are only neighbours, but a split model needs all its hosts.
 * @param among the peers to choose from. @default those that this site would ask
 */
export function finalScorersOf({ roster, member }: ScorerComponents, among?: readonly Site[]): PeerId[] {
  const sites = member.hosting.best ? roster.sites : member.averages ? (among ?? roster.watched()) : []
  const takesPart = (site: Site): boolean =>
    roster.isPresent(site) && !roster.isApart(site) && !isLeftOut(site) && !site.status?.isVolunteer
  return sites.filter(takesPart).map(({ peer }) => peer)
}

/** Returns those of them that also take part during training. */
export const scorersOf = (components: ScorerComponents, among?: readonly Site[]): PeerId[] =>
  finalScorersOf(components, among).filter(peer => !components.roster.get(peer)?.report?.validatesItself)

/** Whether a site that has finished is going to wait for so many steps of others that they could spoil its model. */
export function awaitsLateWork({ roster, plan, member }: ScorerComponents): boolean {
  const { steps, cut, pace } = plan
  if (steps === undefined || cut.aborted || !member.averages || !member.hasText) return false
  const isAwaited = (site: Site): boolean =>
    !site.hasFinished && (roster.isPresent(site) || (pace.sites === 'needed' && !site.isExcused))
  const stepsLeft = ({ done, status }: Site): number =>
    steps - (done === undefined ? (status?.step ?? 0) : done * steps)
  const few = Math.max(LATE_WORK.steps, LATE_WORK.share * steps)
  return roster.withData.some(site => isAwaited(site) && stepsLeft(site) > few)
}
