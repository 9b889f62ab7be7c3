import { allowedSilence } from '../../network/membership/status.ts'
import type { Presence } from '../api/state.ts'
import type { PeerRecord, Sighting } from '../timeline/peer-record.ts'
import { lastSeenAt, ownLastTime, type Swarm } from '../timeline/swarm-record.ts'

export interface PresenceAt {
  presence: Presence
  /** When the peer left, or was last seen before it was lost. */
  since: number | null
  /** The peer counts as left only because those that saw it have ended. */
  isOutOfSight?: true
}

const LIVE: PresenceAt = { presence: 'live', since: null }

/** Milliseconds without a record after which a peer is lost: a running process records its memory every five seconds. */
const RECORDS_MS = 12_000

/** Whether the peer is live, lost or left at a moment, by what is known. Pure. */
export function presenceAt(swarm: Swarm, record: PeerRecord, at: number, timeoutMs: number): PresenceAt {
  const left = leftAt(record)
  if (left !== undefined) return { presence: 'left', since: left }
  const own = ownLastTime(record)
  if (own === 0) return sightedAt(swarm, record, at, timeoutMs)
  return at >= lostFrom(swarm, record, at, timeoutMs) ? { presence: 'lost', since: own } : LIVE
}

/** Returns the time from which all peers that have not left by the end of the records count as lost. */
export function allLostFrom(swarm: Swarm, end: number, timeoutMs: number): number {
  const vanished = Array.from(swarm.peers.values()).filter(
    record => ownLastTime(record) > 0 && leftAt(record) === undefined,
  )
  return Math.max(end, ...vanished.map(record => lostFrom(swarm, record, end, timeoutMs)))
}

/** Returns when a peer left, by its own message or another peer's report, unless it was seen since. */
function leftAt(record: PeerRecord): number | undefined {
  const { summary, heartbeat, sightings } = record
  // A peer that was frozen may record another's status long after that one left.
  if (summary?.state === 'stopped' && ownLastTime(record) === summary.lastTime) return summary.lastTime
  if (heartbeat?.status.state === 'leaving' && heartbeat.time >= (summary?.lastTime ?? 0)) return heartbeat.time
  const [latest] = sightings
  return latest?.change === 'left' && latest.time >= lastSeenAt(record) ? latest.time : undefined
}

/**
 * Returns the time from which a peer that reports itself counts as lost: after silence, or as soon as the others have
 * lost it.
 */
function lostFrom(swarm: Swarm, record: PeerRecord, at: number, timeoutMs: number): number {
  const own = ownLastTime(record)
  const lost = lostBy(record, witnesses(swarm, record, at, timeoutMs))
  return Math.min(
    own + patience(record, timeoutMs),
    lost !== undefined && lost >= own ? lost : Number.POSITIVE_INFINITY,
  )
}

function patience({ heartbeat, memory }: PeerRecord, timeoutMs: number): number {
  const recordsMs = RECORDS_MS + 2 * (memory?.windowMs ?? 0)
  if (!heartbeat?.direct) return Math.max(timeoutMs, recordsMs)
  const { status, time, usualIntervalMs = 0, suspectedAt = Infinity } = heartbeat
  const intervalMs = Math.max(status.intervalMs ?? 0, usualIntervalMs)
  // The suspicion must reach the peer, and its answer the watcher.
  return Math.min(allowedSilence({ intervalMs }, timeoutMs), suspectedAt - time + 2 * timeoutMs)
}

/** A peer known from others' records alone is what they last saw. Once these peers have ended, it counts as left. */
function sightedAt(swarm: Swarm, record: PeerRecord, at: number, timeoutMs: number): PresenceAt {
  const watching = witnesses(swarm, record, at, timeoutMs)
  const lost = lostBy(record, watching)
  if (lost !== undefined) return { presence: 'lost', since: lost }
  return watching.some(({ change }) => change === 'joined')
    ? LIVE
    : { presence: 'left', since: lastSeenAt(record) || record.firstTime, isOutOfSight: true }
}

/** The sightings by peers that are live themselves. */
function witnesses(swarm: Swarm, { sightings }: PeerRecord, at: number, timeoutMs: number): Sighting[] {
  return sightings.filter(({ by }) => {
    const witness = swarm.peers.get(by)
    return witness && leftAt(witness) === undefined && at < ownLastTime(witness) + patience(witness, timeoutMs)
  })
}

/** When the first witness lost the peer, if all have. What they saw remains once all witnesses have ended. */
function lostBy({ sightings }: PeerRecord, watching: readonly Sighting[]): number | undefined {
  const latest = watching.length > 0 ? watching : sightings
  if (latest.length === 0 || latest.some(({ change }) => change !== 'lost')) return undefined
  const seen = sightings.find(({ change }) => change === 'joined')?.time ?? 0
  const losses = sightings.filter(({ change, time }) => change === 'lost' && time >= seen)
  return Math.min(...(losses.length > 0 ? losses : latest).map(({ time }) => time))
}
