import type { Alert, PastAlert } from '../api/alert.ts'

/** Milliseconds between two evaluations of the alerts: the precision of their beginnings and ends. */
const LOOK_EVERY_MS = 5000

/** How many of the newest alerts are remembered. */
const MAX_ALERTS = 256

/** Alerts raised so far, oldest first. Part of the fold over a swarm's observations: the same live, played and sought. */
export type RaisedAlerts = readonly PastAlert[]

/** When the alerts were last evaluated before a moment. */
export function lookBefore(time: number): number {
  return Math.floor(time / LOOK_EVERY_MS) * LOOK_EVERY_MS
}

/** When the standing alert of this kind and peer was raised; undefined if none stands. */
export function raisedAt(raised: RaisedAlerts, { kind, peer }: Pick<Alert, 'kind' | 'peer'>): number | undefined {
  return raised.findLast(alert => alert.until === null && alert.kind === kind && alert.peer === peer)?.since
}

/**
 * Returns the alerts after another evaluation.
 * @param last the latest observation's time: an alert that no longer stands ended about then
 */
export function afterLook(raised: RaisedAlerts, standing: readonly Alert[], last: number): RaisedAlerts {
  const ids = new Set(standing.map(({ id }) => id))
  const known = new Set(raised.map(({ id }) => id))
  const ended = ({ id, until }: PastAlert) => until === null && !ids.has(id)
  const added = standing.filter(({ id }) => !known.has(id))
  if (added.length === 0 && !raised.some(ended)) return raised
  const until = lookBefore(last)
  return raised
    .map(alert => (ended(alert) ? { ...alert, until: Math.max(alert.since, until) } : alert))
    .concat(added.map(alert => ({ ...alert, until: null })))
    .slice(-MAX_ALERTS)
}
