import { DELIVERY_RENEWAL_MS, type SiteDelivery } from '../../core/events/delivery.ts'
import type { Wait } from '../../core/events/wait.ts'
import { remember } from '../../core/math/remember.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { SiteReports } from '../sites/site-reports.ts'

/** The most sites that are asked at a time, and that are remembered. The latter are as many as an observer tracks. */
const MOST = { asked: 4, known: 4096 }

export type ObservedStatus = Status & { wait?: Wait | undefined; delivery?: SiteDelivery | undefined }

/**
 * Adds to an observer's statuses whom a site waits for and what it delivers. Heartbeats have no room for that, so the
 * observer asks the sites that stand still, and under `sparse` all now and then.
 * @returns the function to call with each heartbeat
 */
export function withReports(
  components: { transport: Transport; clock: Clock; run: string; isSparse: boolean },
  onStatus: (peer: PeerId, status: ObservedStatus) => void,
  signal: AbortSignal,
): (peer: PeerId, status: Status) => void {
  const latest = new Map<PeerId, ObservedStatus>()
  const asked = new Set<PeerId>()
  const askedAt = new Map<PeerId, number>()
  const tell = (peer: PeerId, status: ObservedStatus): void => {
    remember(latest, peer, status, MOST.known)
    onStatus(peer, status)
  }
  const reports = new SiteReports({
    ...components,
    own: () => ({ version: 1, plan: {} }),
    onReport(peer, { wait, delivery }) {
      const status = latest.get(peer)
      // The site's exchanges were counted with the heartbeat.
      if (status && (wait || status.wait || delivery))
        tell(peer, { ...status, exchanges: [], calls: [], wait, delivery })
    },
  })
  return (peer, status) => {
    const before = latest.get(peer)
    const isSite = ['training', 'lingering'].includes(status.state)
    const stands = (before?.step ?? status.step) === status.step && isSite
    const now = components.clock.now()
    const isDue = components.isSparse && isSite && now - (askedAt.get(peer) ?? -Infinity) >= DELIVERY_RENEWAL_MS
    tell(peer, stands && before?.wait ? { ...status, wait: before.wait } : status)
    if (!(stands || isDue) || asked.has(peer) || asked.size >= MOST.asked) return
    asked.add(peer)
    remember(askedAt, peer, now, MOST.known)
    void reports.exchangeReports(peer, signal).then(() => asked.delete(peer))
  }
}
