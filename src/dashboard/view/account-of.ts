import type { Account } from '../../core/events/account.ts'
import { trainingShare, waitingShares } from '../../run/records/summary.ts'
import type { PeerRecord } from '../timeline/peer-record.ts'

/** Returns a peer's account, from its own records or else from its heartbeats. Pure. */
export function accountOf({ summary, heartbeat, recentStepMs }: PeerRecord): Account | undefined {
  if (!summary) return heartbeat?.status.account
  if (summary.account) return summary.account
  // Stored records may have no account, but their steps say where the time went.
  const [waiting, { wallMs, tokensPerStep }] = [waitingShares(summary), summary.pace]
  if (!waiting || !recentStepMs) return undefined
  const speed = Math.min(Number.MAX_VALUE, (1000 * (tokensPerStep || 1)) / recentStepMs)
  return { seconds: wallMs / 1000, computing: trainingShare(summary) || 0, ...waiting, speed, work: 1 }
}
