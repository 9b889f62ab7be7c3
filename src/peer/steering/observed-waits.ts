import type { Clock } from '../../core/clock.ts'
import { remember } from '../../core/remember.ts'
import type { Wait } from '../../core/wait.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { SiteReports } from '../progress/site-reports.ts'

/** Sites that are asked at a time, and that are remembered. */
const MOST = { asked: 4, known: 256 }

export type ObservedStatus = Status & { wait?: Wait | undefined }

/** Heartbeats have no room for whom a site waits, so an observer asks those that stand still. @returns what takes the heartbeats */
export function withWaits(
  components: { transport: Transport; clock: Clock; run: string },
  onStatus: (peer: PeerId, status: ObservedStatus) => void,
  signal: AbortSignal,
): (peer: PeerId, status: Status) => void {
  const latest = new Map<PeerId, ObservedStatus>()
  const asked = new Set<PeerId>()
  const tell = (peer: PeerId, status: ObservedStatus): void => {
    remember(latest, peer, status, MOST.known)
    onStatus(peer, status)
  }
  const reports = new SiteReports({
    ...components,
    own: () => ({ version: 1, plan: {} }),
    onReport(peer, { wait }) {
      const status = latest.get(peer)
      // Its exchanges were counted with the heartbeat.
      if (status && (wait || status.wait)) tell(peer, { ...status, exchanges: [], calls: [], wait })
    },
  })
  return (peer, status) => {
    const before = latest.get(peer)
    const stands = (before?.step ?? status.step) === status.step && ['training', 'lingering'].includes(status.state)
    tell(peer, stands && before?.wait ? { ...status, wait: before.wait } : status)
    if (!stands || asked.has(peer) || asked.size >= MOST.asked) return
    asked.add(peer)
    void reports.swap(peer, signal).then(() => asked.delete(peer))
  }
}
