import type { Alert } from '../api/alert.ts'
import type { FeedEntry } from '../api/feed.ts'
import type { Overview } from '../api/overview.ts'
import type { RunInfo } from '../api/run.ts'
import type { EdgeState, PeerState, SwarmState, Totals } from '../api/state.ts'
import type { Delta } from '../api/stream.ts'
import { finalStepOf } from './figures.ts'
import { connectionKey } from './graph/picture.ts'

/**
 * All that the page shows, at one moment. Live, replay and a moment that was sought are the same messages applied by the same
 * functions, so they end in the same model.
 */
export interface SwarmModel {
  readonly run: RunInfo | undefined
  /** The moment shown. Undefined before the first snapshot. */
  readonly time: number | undefined
  /** The peers by id, in the order in which they appeared. */
  readonly peers: ReadonlyMap<string, PeerState>
  /** The edges by `connectionKey`. */
  readonly edges: ReadonlyMap<string, EdgeState>
  readonly totals: Totals | undefined
  readonly overview?: Overview | undefined
  readonly alerts: readonly Alert[]
  /** Names the stream that has brought the model to its moment. Undefined if the moment was requested by itself. */
  readonly stream?: string | undefined
  /** The newest events that this stream has brought. */
  readonly feed: readonly FeedEntry[]
}

export const emptyModel: SwarmModel = {
  run: undefined,
  time: undefined,
  peers: new Map(),
  edges: new Map(),
  totals: undefined,
  alerts: [],
  feed: [],
}

/** The most events that the page lists. */
export const FEED_LENGTH = 200

export const peerNames =
  ({ peers }: SwarmModel) =>
  (id: string): string =>
    peers.get(id)?.name ?? id

/** What the run's speed and traffic are counted in, in the singular. */
export const unitOf = ({ totals }: Pick<SwarmModel, 'totals'>): string => totals?.unit ?? 'token'

/** What the words for a peer's state depend on. */
export function momentOf({ time, totals }: SwarmModel): {
  readonly now: number
  readonly finalStep: number
  readonly unit: string
} {
  return {
    now: time ?? 0,
    unit: unitOf({ totals }),
    finalStep: totals ? finalStepOf(totals) : Number.POSITIVE_INFINITY,
  }
}

/** Replaces the model's whole state. */
export function applyState(model: SwarmModel, state: SwarmState): SwarmModel {
  return {
    ...model,
    time: state.time,
    peers: new Map(state.peers.map(peer => [peer.id, peer])),
    edges: new Map(state.edges.map(edge => [connectionKey(edge.a, edge.b), edge])),
    totals: state.totals,
    overview: state.overview,
    alerts: state.alerts,
    feed: [],
    stream: undefined,
  }
}

/** Replaces the model's whole state by the first message of a stream. */
export function applySnapshot(model: SwarmModel, run: RunInfo, state: SwarmState): SwarmModel {
  return { ...applyState(model, state), run, stream: `${state.time} ${run.revision}` }
}

export function applyRun(model: SwarmModel, run: RunInfo): SwarmModel {
  return { ...model, run }
}

export function applyDelta(model: SwarmModel, delta: Delta): SwarmModel {
  const peers = new Map(model.peers)
  for (const peer of delta.peers) peers.set(peer.id, peer)
  for (const id of delta.forgotten) peers.delete(id)
  const edges = new Map(model.edges)
  for (const edge of delta.edges) edges.set(connectionKey(edge.a, edge.b), edge)
  if (delta.forgotten.length > 0) {
    for (const id of delta.forgotten) edges.delete(id)
    for (const [key, { a, b }] of edges) if (!peers.has(a) || !peers.has(b)) edges.delete(key)
  }
  return {
    ...model,
    time: delta.time,
    peers,
    edges,
    totals: delta.totals,
    overview: delta.overview,
    alerts: delta.alerts,
    feed: withEntries(model.feed, delta.entries),
  }
}

/** Adds entries to a feed, whose newest come first. They may come in any order, and repeats are ignored. */
export function withEntries(feed: readonly FeedEntry[], entries: readonly FeedEntry[]): readonly FeedEntry[] {
  const all = new Map([...entries, ...feed].map(entry => [entry.id, entry]))
  return [...all.values()].sort(newestFirst).slice(0, FEED_LENGTH)
}

/** Orders events by time, and those of one millisecond by their ids, so that the order of their arrival does not show. */
function newestFirst(one: FeedEntry, other: FeedEntry): number {
  return other.time - one.time || other.id.localeCompare(one.id, 'en', { numeric: true })
}
