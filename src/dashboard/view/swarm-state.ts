import { dataUnit } from '../../core/events/data-unit.ts'
import type { Alert, AlertHistory, AlertThresholds } from '../api/alert.ts'
import type { PeerState, SwarmState } from '../api/state.ts'
import type { ShownSpecification } from '../sources/shown-specification.ts'
import { edgeState } from '../timeline/edge-record.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import { raiseAlerts, thresholdsFor } from './alerts.ts'
import { healthOf } from './health.ts'
import { overviewOf } from './overview.ts'
import { leaderOf, peerState, type ViewContext } from './peer-state.ts'
import { presenceAt } from './presence.ts'
import { swarmTotals } from './totals.ts'

export interface SwarmViewContext extends ViewContext {
  thresholds: AlertThresholds
}

/** Seconds of silence without a specification: the default of `heartbeat.timeout`. */
const TIMEOUT = 5

/** What a run's specification, as far as it is known, means for the view. */
export function viewContext(run: {
  readonly specification: ShownSpecification | undefined
  nameOf(peer: string): string
}): SwarmViewContext {
  const { specification } = run
  return {
    nameOf: peer => run.nameOf(peer),
    timeoutMs: (specification?.heartbeat?.timeout ?? TIMEOUT) * 1000,
    totalSteps: specification?.steps,
    totalTokens: specification?.tokens,
    unit: dataUnit(specification),
    algorithm: specification?.averaging?.algorithm,
    isSecure: specification?.averaging?.secure,
    thresholds: thresholdsFor(specification),
  }
}

/** Updates the run's length from the peers' plans: a run of epochs grows with its largest site. */
export function withPlannedSteps(swarm: Swarm, context: SwarmViewContext): SwarmViewContext {
  const planned = Array.from(swarm.peers.values(), ({ summary }) => summary?.progress?.steps ?? 0)
  return { ...context, totalSteps: context.totalSteps && Math.max(context.totalSteps, ...planned) }
}

/** The swarm at a moment, in an order that depends on its peers alone. Pure. */
export function swarmState(swarm: Swarm, at: number, given: SwarmViewContext): SwarmState {
  const context = withPlannedSteps(swarm, given)
  const peers = peerStates(swarm, at, context)
  const edges = Array.from(swarm.edges.values(), edgeState)
  const alerts = raiseAlerts(swarm, peers, context)
  const totals = swarmTotals(swarm, peers, context)
  return {
    time: at,
    health: healthOf(peers, alerts, totals),
    peers,
    edges: edges.sort((one, other) => compare(one.a, other.a) || compare(one.b, other.b)),
    totals,
    ...overviewOf(swarm, peers, at, context.timeoutMs),
    alerts,
  }
}

function peerStates(swarm: Swarm, at: number, context: ViewContext): PeerState[] {
  const leader = leaderOf(swarm)
  return Array.from(swarm.peers.values())
    .sort((one, other) => one.firstTime - other.firstTime || compare(one.id, other.id))
    .map(record => peerState(swarm, record, at, context, leader))
}

/** The alerts that stand at a moment: as in its whole state, for a part of the cost. Pure. */
export function standingAlerts(swarm: Swarm, at: number, context: SwarmViewContext): Alert[] {
  const peers = Array.from(swarm.peers.values(), record => {
    const { presence, since } = presenceAt(swarm, record, at, context.timeoutMs)
    return { id: record.id, name: context.nameOf(record.id), presence, missingSince: since }
  })
  return raiseAlerts(swarm, peers, context)
}

/** The alerts raised up to a moment. Pure. */
export function alertHistory(swarm: Swarm, at: number, context: SwarmViewContext): AlertHistory {
  const standing = standingAlerts(swarm, at, context)
  const ids = new Set(standing.map(({ id }) => id))
  // Alerts that ended since the last evaluation have no end time yet.
  const past = swarm.alerts.filter(({ id }) => !ids.has(id)).map(alert => ({ ...alert, until: alert.until ?? at }))
  const alerts = [...standing.map(alert => ({ ...alert, until: null })), ...past]
  return { time: at, alerts: alerts.sort((one, other) => other.since - one.since) }
}

function compare(one: string, other: string): number {
  return one < other ? -1 : one > other ? 1 : 0
}
