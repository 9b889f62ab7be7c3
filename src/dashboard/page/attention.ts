import type { Alert } from '../api/alert.ts'
import type { Health } from '../api/health.ts'
import type { PeerState } from '../api/state.ts'
import { healthOf } from '../view/health.ts'
import { leftAtEnd } from './figures.ts'
import type { PeerStatus } from './graph/picture.ts'
import { momentOf, type SwarmModel } from './swarm-model.ts'

/** What needs the reader's attention: all that stands, without what they have acknowledged. */
export interface Attention {
  readonly health: Health
  readonly alerts: readonly Alert[]
  readonly acknowledged: readonly Alert[]
  /** Returns a peer's status. A lost peer counts as one that left once its loss is acknowledged. */
  statusOf(peer: PeerState): PeerStatus
}

/** Separates the alerts that the reader has acknowledged, and derives the verdict and statuses from the others. */
export function attentionOf(model: SwarmModel, isAcknowledged: (alert: string) => boolean): Attention {
  const { finalStep } = momentOf(model)
  const alerts = model.alerts.filter(({ id }) => !isAcknowledged(id))
  const acknowledged = model.alerts.filter(({ id }) => isAcknowledged(id))
  const dismissed = new Set(acknowledged.flatMap(({ kind, peer }) => (kind === 'peer-lost' && peer ? [peer] : [])))
  const levels = new Map<string, Alert['level']>()
  // The weightiest comes first, and wins.
  for (const { peer, level } of alerts.toReversed()) if (peer !== null) levels.set(peer, level)
  const presenceOf = ({ id, presence }: PeerState) => (dismissed.has(id) ? 'left' : presence)
  const peers = Array.from(model.peers.values(), peer =>
    dismissed.has(peer.id) ? { ...peer, presence: presenceOf(peer) } : peer,
  )
  const health = healthOf(peers, alerts, model.totals ?? {})
  const known = health.level === 'healthy' && acknowledged.length > 0
  return {
    health: known ? { ...health, sentence: 'No new problems' } : health,
    alerts,
    acknowledged,
    statusOf(peer) {
      const presence = presenceOf(peer)
      if (presence === 'live') return levels.get(peer.id) ?? 'live'
      return peer.presence === 'left' && leftAtEnd(peer, finalStep) ? 'finished' : presence
    },
  }
}
