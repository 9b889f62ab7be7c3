import type { DataUnit } from '../../core/data-unit.ts'
import type { ExchangeCounts } from '../../core/exchange-counts.ts'
import type { Cost, DeliveryEvent, StateEvent } from '../../core/telemetry.ts'
import type { Alert } from './alert.ts'
import type { Health } from './health.ts'
import type { Overview } from './overview.ts'

/** `GET /api/state?at=<ms>`: the swarm at one moment; without `at`, the latest. */
export interface SwarmState {
  /** The moment this is the state of. */
  time: number
  health: Health
  /** In the order in which they appeared, as far as there is room; those that left or were lost too. */
  peers: readonly PeerState[]
  edges: readonly EdgeState[]
  totals: Totals
  /** Only of a large swarm. */
  overview?: Overview
  alerts: readonly Alert[]
}

/**
 * `lost`: it vanished without announcing it (a crash, a freeze, a broken network), and stays lost until it comes back.
 * `left`: it announced that it leaves, or it finished.
 */
export type Presence = 'live' | 'lost' | 'left'

/** What a peer knows of the other sites, where each has its own data. */
interface SitesState {
  /** The site that it waits for most. */
  slowest: { name: string; isAway: boolean } | null
  mostlyWaits: boolean
  /** Names of the sites that the run goes on without, or that its model lacks. */
  missing: readonly string[]
  /** Whether sites ended with different models. */
  isSplit: boolean
  /** What to do, if the run has ended with a fault. */
  remedy?: string
  /** Which shards the final model lacks, and which were reset. */
  shardNotes?: string
  /** Share of the run that is over; null if unknown. */
  done: number | null
}

/** Shares of the wall time after warm-up that went into waiting, in [0, 1]. */
interface WaitingShares {
  sites: number
  network: number
}

export interface PeerState {
  /** What to do, if it mostly waits for the network. */
  linkRemedy?: string
  /** Whether the model overfitted, and whether best/ holds a clearly better one. For people. */
  modelNote?: string
  sites?: SitesState
  /** Only under `sparse`. `limitText` is for people, such as "lab-b's link"; null without a limit. */
  delivery?: DeliveryEvent['delivery'] & { limitText: string | null }
  /** Present while it stands still for other sites. */
  wait?: WaitState
  id: string
  /** Short, and unique among the peers: the folder of its records, else the end of its id. */
  name: string
  /** Where its state comes from: its own records, its heartbeats, or only its partners' reports. */
  known: 'events' | 'status' | 'partners'
  presence: Presence
  /** Time of its latest event or heartbeat, or of the latest report by a partner. */
  lastSeenAt: number
  /** When it left, or when it was last seen before it was lost; null while it is live. */
  missingSince: number | null
  state: StateEvent['state'] | 'joining' | 'leaving' | 'unknown'
  detail: string | null
  /** Progress of what the detail describes, in [0, 1]. */
  fraction: number | null
  /** What runs its training steps, such as `onnx-cpu`. */
  backend: string | null
  /** Names of the shards it hosts, or is known to have exchanged. */
  shards: readonly string[]
  /** Who keeps a copy of a stage, slice or expert, as this peer last recorded it. */
  shardCopies?: readonly { shard: string; holder: string | null; time: number }[]
  /** Local steps finished. A later stage or slice shows those of the furthest first one. */
  step: number
  /** Only of a later stage or slice: its own updates, whose number depends on how many peers it serves. */
  updates?: number
  tokens: number
  /** Over about the last 20 steps. */
  tokensPerSecond: number | null
  /** Training loss, nats per token: mean of the recent steps, up to about 20. */
  loss: number | null
  validationLoss: number | null
  /** Median of the last 32 exchanges that it initiated, in local steps. */
  staleness: number | null
  /** Local steps between two exchanges of a shard, over the last 32 that it initiated. */
  exchangePeriod: number | null
  /** Local steps for which it used its last copy of an expert that others train, before it got the next one. */
  copyAge: number | null
  /** Root mean square difference of its parameters to its partners': mean of about the last 8 exchanges. */
  consensusDistance: number | null
  /** Share of the wall time after warm-up that went into steps, in [0, 1]. */
  trainingShare: number | null
  /** Absent without records, and where nobody has waited. */
  waitingShares?: WaitingShares
  /** Those that it initiated. Without its records or heartbeats: those that its partners recorded. */
  exchanges: ExchangeCounts
  bytesSent: number
  bytesReceived: number
  memory: MemoryState | null
  /** Null without its records, and for an external trainer. */
  cost: Cost | null
  warnings: number
  lastWarning: string | null
}

export interface MemoryState {
  /** Bytes of its process. */
  resident: number
  /** Share of the machine's or container's memory in use, in [0, 1]. */
  used: number
}

/** Two peers that exchanged, or tried to, passed micro-batches on, or answered. One for each pair, `a` before `b` in the order of their ids. */
export interface EdgeState {
  a: string
  b: string
  /** Exchanges that succeeded, and that failed. */
  ok: number
  failed: number
  /** Initiated by `a`; the rest by `b`. */
  initiatedByA: number
  /** Both ways, micro-batches included. */
  bytes: number
  lastAt: number
  /** Whether their latest traffic crossed a relay; null if unknown. */
  path: 'direct' | 'relayed' | null
  /** Micro-batches that one of them took from the other, and the milliseconds that the latest ones took; null before the first. */
  calls: number
  callMs: number | null
  /** The bytes per second that micro-batches carried both ways, over about their last half minute. */
  callBytesPerSecond?: number
  /** Questions of one of them that the other's model answered. */
  answers: number
  /** Of the latest successful exchange; null before the first. */
  roundTripMs: number | null
  staleness: number | null
  consensusDistance: number | null
}

/** Of all peers together; per-peer means are over those that are live, and at the end over those that left in order. */
export interface Totals {
  live: number
  lost: number
  left: number
  /** Most local steps that a peer finished. */
  step: number
  /** Length of the run, if the specification is known: local steps of each peer, or tokens of all together. */
  totalSteps: number | null
  totalTokens: number | null
  /** Share of it that is done, in [0, 1]: of its steps, the mean over the peers. */
  done: number | null
  /** Milliseconds until the last live peer has finished, at the speed of the last half minute. Without any records, heartbeats give the speed. */
  millisecondsLeft: number | null
  /** What `tokens` and the figures per token count. */
  unit: DataUnit
  tokens: number
  tokensPerSecond: number
  /** The sum of the peers' mean speeds after warm-up. The field is absent while a peer is live, and without records. */
  meanTokensPerSecond?: number
  /** The peer that holds the others up; null if their speeds are similar, and absent if they cannot be compared. */
  slowest?: SlowestPeer | null
  /** Means over the peers. */
  loss: number | null
  validationLoss: number | null
  /** The mean of the peers' first evaluations. */
  firstValidationLoss?: number
  /** The task's own metrics on validation data, as means of the peers' first and latest evaluations. The most telling one comes first. */
  metrics?: readonly { name: string; first: number | null; last: number }[]
  /** The share of all peers' wall time after warm-up that went into steps. */
  trainingShare: number | null
  /** Absent without records, and where nobody has waited. */
  waitingShares?: WaitingShares
  /**
   * Root mean square distance of the peers' parameters to their mean, estimated from the latest difference d of each of
   * the n live peers: sqrt(mean(d^2) (n - 1) / (2 n)), exact in expectation for pairs drawn at random.
   */
  consensusDistance: number | null
  /** Whether `consensusDistance` is no estimate, but what the peers measured when they took their final mean. */
  isBeforeFinalMean?: boolean
  /** Each exchange once. */
  exchanges: ExchangeCounts
  /** Of the last 32 exchanges that each peer initiated, the share that succeeded. */
  recentSuccess: number | null
  staleness: StalenessDistribution
  bytesSent: number
  bytesPerToken: number | null
  /** Of the peers whose cost is known. */
  cost: Cost | null
  warnings: number
}

export interface SlowestPeer {
  id: string
  name: string
  /** How it was found, for people, such as "sets the pace". */
  reason: string
}

/** Of all successful exchanges, in the initiator's local steps. */
export interface StalenessDistribution {
  p50: number
  p95: number
  max: number
  /** Contiguous; `to` is included. At most 32. */
  bins: readonly { from: number; to: number; count: number }[]
}

export interface WaitState {
  reason: 'away' | 'behind' | 'quorum' | 'secure-group'
  /** Whom it waits for and why, to follow "Waiting for". */
  text: string
  /** Names of the awaited sites, as far as they are known. */
  sites: string[]
  /** When the wait began. */
  since: number
  /** Milliseconds after which it gives up; null if that depends on progress. */
  limitMs: number | null
}
