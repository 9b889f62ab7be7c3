import type { Exchange } from '../api/exchange.ts'
import type { FeedEntry } from '../api/feed.ts'
import type { PeerState } from '../api/state.ts'
import type { Delta } from '../api/stream.ts'
import { edgeState } from '../timeline/edge-record.ts'
import { RingBuffer } from '../timeline/ring-buffer.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import type { Follower } from '../timeline/timeline.ts'
import { raiseAlerts } from './alerts.ts'
import { healthOf } from './health.ts'
import { overviewOf } from './overview.ts'
import { leaderOf, peerState } from './peer-state.ts'
import { presenceAt } from './presence.ts'
import { type SwarmViewContext, withPlannedSteps } from './swarm-state.ts'
import { swarmTotals } from './totals.ts'

/** A bound on the forgotten ids in a delta, which exceeds all peers and edges that a swarm can hold. */
const MAX_FORGOTTEN = 65_536

const MAX_EXCHANGES = 256
const MAX_ENTRIES = 256

/** Whether a delta has anything but the time. */
export function hasChanges({ peers, edges, forgotten, exchanges, entries }: Delta): boolean {
  return peers.length + edges.length + forgotten.length + exchanges.length + entries.length > 0
}

/** Gathers the changes of a swarm into one delta. Bounded however much changes. */
export class Changes implements Follower {
  readonly #states = new Map<string, PeerState>()
  #peers = new Set<string>()
  #edges = new Set<string>()
  #forgotten = new Set<string>()
  #exchanges: RingBuffer<Exchange> = new RingBuffer(MAX_EXCHANGES)
  #entries: RingBuffer<FeedEntry> = new RingBuffer(MAX_ENTRIES)

  peer(id: string): void {
    this.#peers.add(id)
    this.#forgotten.delete(id)
  }

  edge(id: string): void {
    this.#edges.add(id)
    this.#forgotten.delete(id)
  }

  forgotten(id: string): void {
    this.#peers.delete(id)
    this.#edges.delete(id)
    this.#states.delete(id)
    if (this.#forgotten.size < MAX_FORGOTTEN) this.#forgotten.add(id)
  }

  exchange(exchange: Exchange): void {
    this.#exchanges.push(exchange)
  }

  entry(entry: FeedEntry): void {
    this.#entries.push(entry)
  }

  /** What changed since the last call; the first call has every peer. */
  take(swarm: Swarm, at: number, given: SwarmViewContext): Delta {
    const context = withPlannedSteps(swarm, given)
    const peers: PeerState[] = []
    const leader = leaderOf(swarm)
    for (const record of swarm.peers.values()) {
      const before = this.#states.get(record.id)
      // A later stage's step changes with another peer's, and a wait that was only heard of expires.
      if (before && before.updates === undefined && !(before.wait && !record.summary) && !this.#peers.has(record.id)) {
        if (presenceAt(swarm, record, at, context.timeoutMs).presence === before.presence) continue
      }
      const state = peerState(swarm, record, at, context, leader)
      this.#states.set(record.id, state)
      peers.push(state)
    }
    const edges = Array.from(this.#edges).flatMap(id => swarm.edges.get(id) ?? [])
    const exchanges = this.#exchanges.all()
    const entries = this.#entries.all()
    const forgotten = [...this.#forgotten]
    const states = Array.from(this.#states.values())
    const alerts = raiseAlerts(swarm, states, context)
    const totals = swarmTotals(swarm, states, context)
    const delta: Delta = {
      time: at,
      health: healthOf(states, alerts, totals),
      peers,
      edges: edges.map(edgeState),
      forgotten,
      exchanges,
      exchangesOmitted: this.#exchanges.next - exchanges.length,
      entries,
      totals,
      ...overviewOf(swarm, states, at, context.timeoutMs),
      alerts,
    }
    this.#peers = new Set()
    this.#edges = new Set()
    this.#forgotten = new Set()
    this.#exchanges = new RingBuffer(MAX_EXCHANGES)
    this.#entries = new RingBuffer(MAX_ENTRIES)
    return delta
  }
}
