import type { SiteDelivery } from '../../core/events/delivery.ts'
import { addOutcome, type ExchangeCounts, noExchanges } from '../../core/events/exchange-counts.ts'
import {
  ALL_PEERS,
  ALL_SHARDS,
  type CallsEvent,
  type ExchangeEvent,
  type MembershipEvent,
  type MemoryEvent,
  type Recorded,
  type ShardCopyEvent,
  type StatusEvent,
  type TrainerEvent,
  type WarningEvent,
} from '../../core/events/telemetry.ts'
import type { Wait } from '../../core/events/wait.ts'
import { lossWindow } from '../../core/math/loss-window.ts'
import type { Status } from '../../network/membership/status.ts'
import { addExchange, type ExchangeTotals, emptyTotals } from '../../run/records/exchange-totals.ts'
import { type PeerSummary, summarize } from '../../run/records/summary.ts'
import type { Heartbeat, Observation } from './observation.ts'
import { reportedCalls } from './reported-calls.ts'
import { reportedExchanges } from './reported-exchanges.ts'

/** Bytes of exchanges. */
interface Traffic {
  readonly sent: number
  readonly received: number
}

/** The exchanges that a peer's heartbeats report, since the first one received. */
interface ReportedTotals extends ExchangeTotals {
  /** The tokens that the peer had trained on before that first heartbeat. */
  readonly tokensBefore: number
}

/** A peer's exchanges as its partners recorded them: all that is known of those, given only other peers' directories. */
interface Witnessed extends Traffic {
  /** The exchanges that the peer initiated. */
  readonly exchanges: ExchangeCounts
  /** The distances in the latest successful exchanges, newest first, in whatever order they were read. */
  readonly distances: readonly { time: number; distance: number }[]
}

/** What a peer published about itself. */
interface Published {
  readonly time: number
  /** The status, which lacks addresses if another peer recorded it. */
  readonly status: Omit<StatusEvent, 'type' | 'peer'> &
    Partial<Pick<Status, 'addresses' | 'intervalMs' | 'sequence' | 'startedAt'>> & { wait?: Wait | undefined }
  /** Whether the status was received here. Then each of the peer's heartbeats is, and silence means something. */
  readonly direct: boolean
  /**
   * A large swarm's usual interval between heartbeats at that time. A newcomer announces a short one, but its statuses
   * spread no faster.
   */
  readonly usualIntervalMs?: number
  /** When a member first said, after this status, that it cannot reach the peer. */
  readonly suspectedAt?: number
}

/** Whether another peer sees this one, by its latest record about it. */
export interface Sighting {
  readonly by: string
  readonly time: number
  readonly change: MembershipEvent['change']
}

/** What is known of one peer, from its own records, its heartbeats and its partners. Bounded however long the run. */
export interface PeerRecord {
  readonly id: string
  /** The time of the first observation, by any peer, that mentions this one. */
  readonly firstTime: number
  /** The number of the peer's own observations so far. */
  readonly observations: number
  /** When the peer last started again, if it was seen to. */
  readonly restartedAt?: number
  /** The summary of the peer's own events. */
  readonly summary: PeerSummary | undefined
  readonly trainer: TrainerEvent | undefined
  readonly memory: Recorded<MemoryEvent> | undefined
  readonly heartbeat: Published | undefined
  /** The delivery that the peer last told another peer, or an observer. */
  readonly told?: { readonly time: number; readonly delivery: SiteDelivery }
  /** The totals from the peer's heartbeats. Undefined if its own events are known, and before its first heartbeat. */
  readonly reported: ReportedTotals | undefined
  /** The traffic of the exchanges that other peers initiated with this one, as they report it. */
  readonly answered: Traffic
  readonly witnessed: Witnessed
  /** One sighting from each of the other peers that last recorded something about this one, the latest first. */
  readonly sightings: readonly Sighting[]
  /** When another peer last reported a successful exchange with this one. */
  readonly partnerSeenAt: number
  /** The shards that the peer exchanged, in order of their names. */
  readonly shards: readonly string[]
  /** The peer's latest record of who keeps a copy of each shard. */
  readonly shardCopies?: readonly Pick<Recorded<ShardCopyEvent>, 'shard' | 'holder' | 'time'>[]
  /** Exponential mean over the steps of `lossWindow`. */
  readonly recentLoss: number | undefined
  /** The exponential mean of the milliseconds that its recent steps computed, without their waits. */
  readonly recentStepMs?: number
  /** The latest warning of each reason since the peer last started, the newest last. */
  readonly warnings?: readonly Recorded<WarningEvent>[]
  /**
   * The staleness of the peer's latest successful exchanges as initiator.
   */
  readonly recentStaleness: readonly number[]
  /** The milliseconds of the peer's latest successful exchanges with one partner, as initiator. */
  readonly recentMs: readonly number[]
  /** Whether each of the latest exchanges that the peer initiated succeeded. */
  readonly recentOutcomes: readonly boolean[]
  /** Whether the policy for staleness refused each of them. */
  readonly recentTooStale: readonly boolean[]
  /** The local steps that the peer had finished at the latest exchanges that it initiated. */
  readonly exchangeSteps: readonly number[]
  /** The exponential mean of the distance over about the last 8 exchanges. */
  readonly recentDistance: number | undefined
}

const RECENT_DISTANCES = 8
const RECENT_STEPS = 20
const RECENT_EXCHANGES = 32
const MAX_SHARDS = 128
const MAX_SIGHTINGS = 8

/** What alerts about exchanges are raised from. A peer that starts again is not judged by its last session. */
const noRecentExchanges = {
  recentStaleness: [],
  recentMs: [],
  recentOutcomes: [],
  recentTooStale: [],
  exchangeSteps: [],
  recentDistance: undefined,
} as const satisfies Partial<PeerRecord>

/** Whether an observation is the first of a peer that was running before. */
export function isRestart({ summary, heartbeat }: PeerRecord, observation: Observation): boolean {
  if (observation.type === 'state')
    return observation.state === 'starting' && summary !== undefined && summary.state !== 'starting'
  if (observation.type !== 'heartbeat' || summary || !heartbeat?.direct) return false
  return observation.status.startedAt !== heartbeat.status.startedAt
}

export function newPeer(id: string, time: number): PeerRecord {
  return {
    id,
    firstTime: time,
    observations: 0,
    summary: undefined,
    trainer: undefined,
    memory: undefined,
    heartbeat: undefined,
    reported: undefined,
    answered: { sent: 0, received: 0 },
    witnessed: { sent: 0, received: 0, exchanges: noExchanges, distances: [] },
    sightings: [],
    partnerSeenAt: 0,
    shards: [],
    recentLoss: undefined,
    ...noRecentExchanges,
  }
}

/** The record after one of the peer's own observations. Pure. */
export function addObservation(record: PeerRecord, observation: Observation): PeerRecord {
  const firstTime = Math.min(record.firstTime, observation.time)
  const restart = isRestart(record, observation) && { ...noRecentExchanges, restartedAt: observation.time }
  const common = { ...record, ...restart, firstTime, observations: record.observations + 1 }
  if (observation.type === 'heartbeat') {
    const { time } = observation
    const status = withProgress(observation.status, record.heartbeat)
    const updated: PeerRecord = {
      ...addDelivery(common, time, status.delivery),
      heartbeat: { time, status, direct: true },
    }
    if (record.summary) return updated
    const reported = record.reported ?? { ...emptyTotals, tokensBefore: observation.status.tokens }
    const calls = reportedCalls(observation).reduce(addReportedCalls, reported)
    return reportedExchanges(observation).reduce(addReportedExchange, { ...updated, reported: calls })
  }
  const updated: PeerRecord = { ...common, summary: summarize(record.summary, observation) }
  switch (observation.type) {
    case 'step':
      return {
        ...updated,
        recentLoss: movingMean(
          record.recentLoss,
          observation.loss,
          Math.max(1, lossWindow(observation.step) / (observation.merged ?? 1)),
        ),
        recentStepMs: movingMean(
          record.recentStepMs,
          observation.stepMs,
          Math.min(updated.summary!.pace.steps, RECENT_STEPS),
        ),
      }
    case 'peer':
      return record.warnings ? { ...updated, warnings: [] } : updated
    case 'warning': {
      const others = record.warnings?.filter(({ reason }) => reason !== observation.reason) ?? []
      return { ...updated, warnings: latest(others, observation) }
    }
    case 'incident':
      return observation.kind === 'rollback' ? { ...updated, recentLoss: undefined } : updated
    case 'trainer':
      return { ...updated, trainer: observation }
    case 'shard-copy': {
      const { shard, holder, time } = observation
      const others = record.shardCopies?.filter(each => each.shard !== shard) ?? []
      return { ...updated, shardCopies: [...others, { shard, holder, time }].slice(-MAX_SHARDS) }
    }
    case 'memory':
      return { ...updated, memory: observation }
    case 'exchange':
      return addRecentExchange(updated, observation)
    default:
      return updated
  }
}

/** A peer that starts again reports no progress until it has its checkpoint, so its last figures stand until then. */
function withProgress(status: Heartbeat['status'], before: Published | undefined): Heartbeat['status'] {
  if (!before || status.state !== 'joining' || status.step > 0) return status
  return { ...status, step: before.status.step, tokens: before.status.tokens }
}

function addReportedCalls(totals: ReportedTotals, { bytesSent, bytesReceived }: CallsEvent): ReportedTotals {
  const { bytesSent: sent, bytesReceived: received } = totals
  return { ...totals, bytesSent: sent + bytesSent, bytesReceived: received + bytesReceived }
}

function addReportedExchange(
  record: PeerRecord & { reported: ReportedTotals },
  event: Recorded<ExchangeEvent>,
): typeof record {
  return {
    ...addRecentExchange(record, event),
    reported: { ...record.reported, ...addExchange(record.reported, event) },
  }
}

/** Whether a peer took a shard that its partner had published. It takes one from every neighbour for each publication of its own. */
const isSubscribed = ({ role, bytesSent, bytesReceived }: ExchangeEvent): boolean =>
  role === 'initiator' && bytesSent === 0 && bytesReceived > 0

function addRecentExchange(record: PeerRecord, event: Extract<Observation, { type: 'exchange' }>): PeerRecord {
  const ok = event.outcome === 'ok'
  const initiated = event.role === 'initiator'
  const paired = event.partner !== ALL_PEERS
  return {
    ...record,
    shards: withShard(record.shards, event.shard),
    ...(initiated &&
      !event.windowMs && {
        recentOutcomes: latest(record.recentOutcomes, ok),
        recentTooStale: latest(record.recentTooStale, event.outcome === 'too-stale'),
      }),
    ...((!paired || (initiated && !isSubscribed(event))) &&
      !event.windowMs && {
        exchangeSteps: latest(record.exchangeSteps, record.summary?.step ?? record.heartbeat?.status.step ?? 0),
      }),
    ...(initiated && ok && { recentMs: latest(record.recentMs, event.ms) }),
    ...(initiated && ok && { recentStaleness: latest(record.recentStaleness, event.staleness) }),
    ...(ok &&
      paired &&
      Number.isFinite(event.distance) && {
        recentDistance: movingMean(record.recentDistance, event.distance, RECENT_DISTANCES),
      }),
  }
}

/** The record after another peer's membership event about it. Pure. */
export function addSighting(record: PeerRecord, { time, change, by }: Recorded<MembershipEvent>): PeerRecord {
  return {
    ...record,
    firstTime: Math.min(record.firstTime, time),
    sightings: [{ by, time, change }, ...record.sightings.filter(sighting => sighting.by !== by)]
      .sort((one, other) => other.time - one.time || (one.by < other.by ? -1 : 1))
      .slice(0, MAX_SIGHTINGS),
  }
}

/** The record after another peer recorded what this one published. The latest counts, in whatever order they are read. Pure. */
export function addStatus(record: PeerRecord, event: Recorded<StatusEvent>): PeerRecord {
  const { time, by, type: _, peer: __, ...status } = event
  const known = record.heartbeat
  const change = event.state === 'leaving' ? 'left' : 'joined'
  const seen = addSighting(record, { type: 'membership', peer: record.id, change, live: 0, time, by })
  if (known && (known.direct || known.time >= time)) return seen
  return { ...seen, heartbeat: { time, status, direct: false } }
}

/** The record after somebody heard what this peer delivers. The latest counts, in whatever order they are read. Pure. */
export function addDelivery(record: PeerRecord, time: number, delivery: SiteDelivery | undefined): PeerRecord {
  const isNews = delivery && time >= (record.told?.time ?? time)
  return { ...record, firstTime: Math.min(record.firstTime, time), ...(isNews && { told: { time, delivery } }) }
}

/**
 * The record after an exchange that another peer reports with it. Pure.
 * @param counted whether to add the bytes: not if the other peer's own events are known
 */
export function addPartnerReport(record: PeerRecord, exchange: Recorded<ExchangeEvent>, counted: boolean): PeerRecord {
  const { time, outcome, role, bytesSent, bytesReceived } = exchange
  const { sent, received } = record.answered
  return {
    ...record,
    firstTime: Math.min(record.firstTime, time),
    partnerSeenAt: outcome === 'ok' ? Math.max(record.partnerSeenAt, time) : record.partnerSeenAt,
    ...(counted &&
      role === 'initiator' && { answered: { sent: sent + bytesReceived, received: received + bytesSent } }),
  }
}

/** The record after a partner recorded an exchange or calls with it. Pure. */
export function addWitnessed(record: PeerRecord, event: Recorded<ExchangeEvent | CallsEvent>): PeerRecord {
  let { exchanges, distances, sent, received } = record.witnessed
  if (event.type === 'exchange') {
    const { role, outcome, time, distance } = event
    if (role === 'responder' || isSubscribed(event)) exchanges = addOutcome(exchanges, outcome, event.merged)
    if (outcome === 'ok' && Number.isFinite(distance)) {
      distances = [{ time, distance }, ...distances]
        .sort((a, b) => b.time - a.time || b.distance - a.distance)
        .slice(0, RECENT_DISTANCES)
    }
  }
  sent += event.bytesReceived
  received += event.bytesSent
  const isHost = event.type === 'exchange' && event.outcome === 'ok'
  return {
    ...record,
    shards: isHost ? withShard(record.shards, event.shard) : record.shards,
    witnessed: { exchanges, distances, sent, received },
  }
}

/** The record after another peer's heartbeat told of calls that this one answered. Pure. */
export function addAnswered(record: PeerRecord, { bytesSent, bytesReceived }: CallsEvent): PeerRecord {
  const { sent, received } = record.answered
  return { ...record, answered: { sent: sent + bytesReceived, received: received + bytesSent } }
}

/** An exponential mean. A value that is not finite restarts it, so that a diverged loss is not hidden. */
function movingMean(mean: number | undefined, value: number, over: number): number {
  if (mean === undefined || !Number.isFinite(mean) || !Number.isFinite(value)) return value
  return mean + (value - mean) / over
}

function latest<T>(values: readonly T[], value: T): readonly T[] {
  return values.length < RECENT_EXCHANGES ? [...values, value] : [...values.slice(1), value]
}

function withShard(shards: readonly string[], shard: string): readonly string[] {
  if (shards.includes(shard) || shards.length >= MAX_SHARDS) return shards
  // The round of a gossip run's final mean is not another shard.
  return shards.length === 0 ? [shard] : [...shards, shard].filter(name => name !== ALL_SHARDS).sort()
}
