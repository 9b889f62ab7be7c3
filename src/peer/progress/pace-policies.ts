import type { Pace } from '../../run/specification/sites.ts'
import type { CommonModel } from '../member/common-model.ts'
import type { SiteReport } from '../member/site-report.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import type { Roster } from '../sites/roster.ts'
import type { SitePlan } from '../sites/site-plan.ts'
import type { Mixing } from './mixing.ts'
import type { Pacer } from './pacer.ts'

/**
 * A site reports after this share of the run or these steps. Both are well within the lead that `Pacer` allows, or two
 * sites could wait for each other.
 */
const REPORTED = { share: 0.002, steps: 8 }

/** A site checks the others at the latest after 1/`inRun` of the run, these steps or this time, since one may join. */
const LOOKS = { inRun: 50, steps: 100, ms: 10_000 }

/** What differs between a site that trains freely, one that waits for slower sites, and one with a deadline. */
export interface PacePolicy {
  /** Waits until this site may go on. @returns the last step that it may make before it asks again */
  permit(signal: AbortSignal): Promise<number>
  /** Returns what the site tells the others about its progress, beside its step. */
  progress(): SiteReport['progress']
  /**
   * Whether to send a report.
   * @param since the site's progress since its last report
   */
  isReportDue(since: { share: number; steps: number }): boolean
  /** Called when another site has reported while this one trains. */
  onReport?(): void
}

interface PolicyComponents {
  plan: SitePlan
  roster: Roster
  pacer: Pacer
  mixing: Mixing
  member: Pick<SwarmMember, 'progress'>
  common: CommonModel
}

const free = (): PacePolicy => ({ permit: async () => Infinity, progress: () => ({}), isReportDue: () => false })

const paced = ({ plan, pacer, mixing, member, common }: PolicyComponents): PacePolicy => ({
  async permit(signal) {
    const { step } = member.progress
    if (step >= plan.steps!) return Infinity
    const look = nextLook(plan, step)
    const last = await pacer.permit(step, signal)
    await mixing.awaitIfOverdue(signal)
    if (common.pacing) return step + 1
    return common.hasAveragingRounds ? Infinity : Math.min(last, look)
  },
  progress: () => ({ done: plan.done, ...((mixing.isWaiting || common.pacing) && { waitsForNetwork: true }) }),
  isReportDue: ({ share, steps }) => share >= REPORTED.share || steps >= REPORTED.steps,
})

const deadline = ({ plan, roster, member, common }: PolicyComponents): PacePolicy => ({
  async permit() {
    if (common.hasAveragingRounds) return Infinity
    if (plan.pace.sites === 'needed') {
      const training = roster.followed().filter(({ done, hasFinished }) => done !== undefined && !hasFinished)
      // A site in its first step has taken at least as long as this one so far.
      plan.slowestMs = Math.max(0, ...training.map(({ report }) => report?.progress?.stepMs || plan.computeMs))
    }
    return nextLook(plan, member.progress.step)
  },
  progress: () => ({ done: plan.done, stepMs: plan.stepMs }),
  isReportDue: ({ share }) => share >= REPORTED.share,
  onReport() {
    if (roster.front() > plan.done) plan.moveTo(roster.front())
  },
})

export const PACE_POLICIES: Record<Pace['mode'], (components: PolicyComponents) => PacePolicy> = {
  free,
  paced,
  deadline,
}

const nextLook = (plan: SitePlan, step: number): number =>
  step + Math.ceil(Math.min(LOOKS.steps, step + 1, plan.stepsPerRun / LOOKS.inRun, LOOKS.ms / (plan.stepMs || 1)))
