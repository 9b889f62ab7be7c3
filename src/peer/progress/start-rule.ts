import type { Clock } from '../../core/time/clock.ts'
import type { Pace } from '../../run/specification/sites.ts'
import type { SwarmMemberInit } from '../member/swarm-member.ts'
import type { Site } from '../sites/roster.ts'
import type { RunProgress } from './run-progress.ts'

type WaiverComponents = { clock: Clock } & Pick<
  RunProgress,
  'member' | 'plan' | 'pace' | 'roster' | 'pacer' | 'outcome'
>

/** See `PeerInit`. */
interface StartRule {
  quorum?: number | undefined
  awaitsPartner?: boolean | undefined
  waitTimeout?: number | undefined
}

/** Returns the fewest peers with which a site begins, itself included. */
export const leastQuorum = ({ quorum = 1, awaitsPartner }: StartRule): number => Math.max(quorum, awaitsPartner ? 2 : 1)

/** Whether a site is still to make its first step in this run. */
export function isBeginning(
  { resumed, isFounding }: Pick<SwarmMemberInit, 'resumed' | 'isFounding'>,
  pace: Pace,
): boolean {
  if (resumed?.progress?.result) return false
  // The checkpoints of a site that keeps pace hold its progress. Steps without it come from the run that this one continues.
  return !resumed || Boolean(isFounding) || resumed.step === 0 || (pace.mode !== 'free' && !resumed.progress)
}

/**
 * Decides when a site need not wait for its quorum. `--wait-for` gathers the sites of a new run, or of a finished one
 * that is repeated. It must not hold a resuming site for others that the run has given up.
 * @returns a function that says whether the site may begin without its quorum
 */
export function quorumWaiver(
  { clock, member, plan, roster, pacer, pace, outcome }: WaiverComponents,
  { resumed, isFounding, quorum = 1, awaitsPartner, waitTimeout = Infinity }: SwarmMemberInit & StartRule,
): () => boolean {
  const began = clock.now()
  return () => {
    const present = member.established()
    // A short run can let a site train and leave between two looks of a new one, which must not wait for it then.
    const hasTrainedAndLeft = ({ status }: Site): boolean =>
      quorum > 1 && !resumed && status?.state === 'leaving' && status.step > 0
    const gone = roster.sites.filter(site => site.gone || hasTrainedAndLeft(site)).length
    if (plan.cut.aborted && !outcome.result) return true
    // A site that has left or was removed is no partner.
    if (awaitsPartner) return false
    if (gone > 0 && 1 + present.length + gone >= quorum) return true
    if (!resumed || isFounding) return false
    const hasWaited = clock.now() - began >= Math.min(pacer.awayMs, 1000 * waitTimeout)
    if (hasWaited && !isBeginning({ resumed }, pace)) return true
    if (outcome.result) return false
    // The pacer knows better whom to wait for.
    if (resumed.step > 0 && pace.mode === 'paced' && resumed.progress?.sites.length) return true
    return present.some(peer => member.membership.get(peer)!.step > 0)
  }
}
