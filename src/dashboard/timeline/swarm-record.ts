import { median } from '../../core/math/median.ts'
import { areMany } from '../../core/mesh/spread.ts'
import { allowedSilence } from '../../network/membership/status.ts'
import type { Alert } from '../api/alert.ts'
import { addAnswer, addCalls, addExchange, type EdgeRecord, edgeId } from './edge-record.ts'
import type { Heartbeat, Observation } from './observation.ts'
import {
  addAnswered,
  addDelivery,
  addObservation,
  addPartnerReport,
  addSighting,
  addStatus,
  addWitnessed,
  newPeer,
  type PeerRecord,
} from './peer-record.ts'
import { afterLook, lookBefore, type RaisedAlerts } from './raised-alerts.ts'
import { reportedCalls } from './reported-calls.ts'
import { pairExchanges } from './reported-exchanges.ts'

/**
 * What a swarm's observations add up to. The maps change, their values never do: a copy costs one reference for each
 * peer and edge.
 */
export interface Swarm {
  readonly peers: Map<string, PeerRecord>
  readonly edges: Map<string, EdgeRecord>
  /** The time of the latest observation; 0 before the first. */
  time: number
  alerts: RaisedAlerts
}

/** What an observation changed, by id. */
export interface Touched {
  peer(id: string): void
  edge(id: string): void
  /** Is called for a peer or edge that was forgotten for lack of room. */
  forgotten(id: string): void
}

export interface SwarmLimits {
  /** The most peers to hold. Those that were seen last stay. */
  peers: number
  /** The most edges to hold. Those that were used last stay. */
  edges: number
}

const SWARM_LIMITS: SwarmLimits = { peers: 4096, edges: 16_384 }

export function emptySwarm(): Swarm {
  return { peers: new Map(), edges: new Map(), time: 0, alerts: [] }
}

export function copySwarm({ peers, edges, time, alerts }: Swarm): Swarm {
  return { peers: new Map(peers), edges: new Map(edges), time, alerts }
}

const untouched: Touched = { peer: () => {}, edge: () => {}, forgotten: () => {} }

/**
 * Adds one observation. Those of one peer must come in their order. How the peers' are interleaved does not
 * affect the result, as long as everything has room.
 */
export function observe(
  swarm: Swarm,
  observation: Observation,
  touched: Touched = untouched,
  limits: SwarmLimits = SWARM_LIMITS,
): void {
  const { by, time } = observation
  swarm.time = Math.max(swarm.time, time)
  const change = (id: string, after: (record: PeerRecord) => PeerRecord) => {
    const record = swarm.peers.get(id)
    swarm.peers.set(id, after(record ?? newPeer(id, time)))
    touched.peer(id)
    if (!record && swarm.peers.size > limits.peers) forgetPeer(swarm, touched)
  }
  change(by, record => addObservation(record, observation))
  if (observation.type === 'heartbeat') noteDeadlines(swarm, observation)
  if (observation.type === 'membership' && observation.peer !== by) {
    change(observation.peer, record => addSighting(record, observation))
  }
  if (observation.type === 'status' && observation.peer !== by) {
    change(observation.peer, record => addStatus(record, observation))
  }
  if (observation.type === 'delivery' && observation.peer !== by) {
    change(observation.peer, record => addDelivery(record, time, observation.delivery))
  }
  const changeEdge = (partner: string, after: (edge: EdgeRecord | undefined) => EdgeRecord) => {
    const id = edgeId(by, partner)
    const edge = swarm.edges.get(id)
    if (edge) swarm.edges.delete(id) // to the end: the map is in order of use
    swarm.edges.set(id, after(edge))
    touched.edge(id)
    if (swarm.edges.size > limits.edges) forgetEdge(swarm, touched)
  }
  for (const exchange of pairExchanges(observation)) {
    // Untrusted input: a peer that only heartbeats name may not exist.
    if (observation.type === 'heartbeat' && !swarm.peers.has(exchange.partner)) continue
    // If the sender's own records are read too, they have these exchanges already.
    const known = observation.type === 'heartbeat' && swarm.peers.get(by)?.summary !== undefined
    change(exchange.partner, record => addPartnerReport(record, exchange, !known))
    if (known) continue
    if (observation.type === 'exchange') change(exchange.partner, record => addWitnessed(record, exchange))
    changeEdge(exchange.partner, edge => addExchange(edge, exchange))
  }
  if (observation.type === 'answer' && observation.partner !== by) {
    changeEdge(observation.partner, edge => addAnswer(edge, observation))
  }
  for (const calls of reportedCalls(observation)) {
    if (observation.type === 'heartbeat') {
      if (swarm.peers.get(by)?.summary !== undefined || !swarm.peers.has(calls.partner)) continue
      change(calls.partner, record => addAnswered(record, calls))
    } else if (swarm.peers.has(calls.partner)) change(calls.partner, record => addWitnessed(record, calls))
    changeEdge(calls.partner, edge => addCalls(edge, calls))
  }
}

/** Notes what members use to tell a lost peer from a rare heartbeat: see `Membership`. */
function noteDeadlines(swarm: Swarm, { by, time, status: { intervalMs, suspect } }: Heartbeat): void {
  const amend = (id: string, more: Partial<PeerRecord['heartbeat']>): void => {
    const record = swarm.peers.get(id)
    if (record?.heartbeat) swarm.peers.set(id, { ...record, heartbeat: { ...more, ...record.heartbeat } })
  }
  if (intervalMs && areMany(swarm.peers.size)) amend(by, { usualIntervalMs: usualInterval(swarm, time) })
  if (suspect && swarm.peers.get(suspect.peer)?.heartbeat?.status.sequence === suspect.sequence)
    amend(suspect.peer, { suspectedAt: time })
}

/** The median of the milliseconds between heartbeats, as the peers that are still heard announce them; 0 without any. */
export function usualInterval({ peers }: Swarm, at: number): number {
  const heard = [...peers.values()].flatMap(({ heartbeat }) =>
    heartbeat && at < heartbeat.time + allowedSilence(heartbeat.status, 0) ? (heartbeat.status.intervalMs ?? []) : [],
  )
  return median(heard)
}

/** Evaluates the alerts before an observation is added, if an evaluation is due by its time. */
export function lookAtAlerts(
  swarm: Swarm,
  next: number,
  alertsAt: (swarm: Swarm, at: number) => readonly Alert[],
): void {
  const look = lookBefore(next)
  if (swarm.time === 0 || look <= swarm.time) return
  swarm.alerts = afterLook(swarm.alerts, alertsAt(swarm, look), swarm.time)
}

/** The latest sign of life of a peer: its own, or another peer's report. */
export function lastSeenAt(record: PeerRecord): number {
  const { heartbeat, sightings, partnerSeenAt } = record
  const sighted = sightings.find(({ change }) => change === 'joined')?.time ?? 0
  return Math.max(ownLastTime(record), heartbeat?.time ?? 0, partnerSeenAt, sighted)
}

/** The latest sign that came from the peer itself; 0 if there is none. */
export function ownLastTime({ summary, heartbeat }: PeerRecord): number {
  return Math.max(summary?.lastTime ?? 0, heartbeat?.direct ? heartbeat.time : 0)
}

function forgetPeer(swarm: Swarm, touched: Touched): void {
  let oldest: PeerRecord | undefined
  for (const peer of swarm.peers.values()) if (!oldest || lastSeenAt(peer) < lastSeenAt(oldest)) oldest = peer
  swarm.peers.delete(oldest!.id)
  touched.forgotten(oldest!.id)
}

function forgetEdge(swarm: Swarm, touched: Touched): void {
  const [oldest] = swarm.edges.keys()
  swarm.edges.delete(oldest!)
  touched.forgotten(oldest!)
}
