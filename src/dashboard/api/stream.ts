import type { Alert, AlertHistory } from './alert.ts'
import type { Curves } from './curves.ts'
import type { Exchange } from './exchange.ts'
import type { FeedEntry, FeedPage } from './feed.ts'
import type { Health } from './health.ts'
import type { Overview } from './overview.ts'
import type { RunInfo } from './run.ts'
import type { EdgeState, PeerState, SwarmState, Totals } from './state.ts'

/**
 * `GET /api/stream`: server-sent events. Without parameters it follows the live end. With `?at=<ms>&speed=<x>` it plays
 * from that moment, x times as fast as it happened, until the end (`end`; a live run goes over into following). To seek, pause or change the speed: open another
 * stream. Live and replay send the same messages. With `?only=closing` it sends nothing but that message.
 *
 * Each event's `id` is the moment up to which it is complete; a browser that reconnects sends it as `Last-Event-ID` and gets a
 * new `snapshot`, whose `missed` has what happened since.
 */
export interface StreamEvents {
  /** The whole state, which is sent first, and after each reconnection. */
  snapshot: {
    run: RunInfo
    state: SwarmState
    missed: { exchanges: readonly Exchange[]; entries: readonly FeedEntry[] }
  }
  /** The changes, which are sent about four times a second while there are any. */
  delta: Delta
  /** The run's information, which is sent when it changes: its range, its sources, how much of it is indexed. */
  run: RunInfo
  /** A replay has reached the end. The server closes the stream; the browser must close it too, or it reconnects. */
  end: { time: number }
  /** The run has ended and the server ends with it, so this is the last that a reader can learn. */
  closing: {
    run: RunInfo
    curves: Curves
    /** The run's last moment, for a reader that was not following the end and can no longer ask for it. */
    last?: { moment: SwarmState; feed: FeedPage; alerts: AlertHistory }
  }
}

export interface Delta {
  /** The delta is complete up to here: the time to show. */
  time: number
  health: Health
  /** The whole states of the peers that are new or have changed. */
  peers: readonly PeerState[]
  edges: readonly EdgeState[]
  /** What was forgotten for lack of room: peers by id, and pairs as both ids, the lesser first, with `|` between. */
  forgotten: readonly string[]
  /** The exchanges since the last delta, at most 256; the oldest are left out. */
  exchanges: readonly Exchange[]
  exchangesOmitted: number
  entries: readonly FeedEntry[]
  totals: Totals
  /** The distributions over the peers, which only a large swarm has. */
  overview?: Overview
  /** All alerts that stand. */
  alerts: readonly Alert[]
}

/** Every error's body: `{"error": ...}` with a 4xx or 5xx status. */
export interface ApiError {
  error: { code: string; message: string }
}
