import type { DataUnit } from '../../core/events/data-unit.ts'
import type { ExchangeCounts } from '../../core/events/exchange-counts.ts'
import type { AccountEvent, Cost, DeliveryEvent, ExchangeOutcome, StateEvent } from '../../core/events/telemetry.ts'
import type { Alert } from './alert.ts'
import type { Health } from './health.ts'
import type { Overview } from './overview.ts'

/** `GET /api/state?at=<ms>`: the swarm at one moment; without `at`, the latest. */
export interface SwarmState {
  /** The moment that this state describes. */
  time: number
  health: Health
  /** The peers in the order in which they appeared, as far as there is room, including those that left or were lost. */
  peers: readonly PeerState[]
  edges: readonly EdgeState[]
  totals: Totals
  /** The distributions over the peers, which only a large swarm has. */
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
  /** Names of the sites that the run goes on without, or that its model lacks. */
  missing: readonly string[]
  /** Whether sites ended with different models. */
  isSplit: boolean
  /** What to do, if the run has ended with a fault. */
  remedy?: string
  /** A note on which shards the final model lacks, and which were reset. */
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
  /** What the peer reports of its time, its work and its held-out loss; absent before its first step. */
  account?: AccountEvent['account']
  /** A sentence on whether the model overfitted, and whether best/ holds a clearly better one. */
  modelNote?: string
  sites?: SitesState
  /**
   * What the site delivers, only under `sparse`. `limitText` says for people what limits the size of its updates, such
   * as "lab-b's link"; null without a limit.
   */
  delivery?: DeliveryEvent['delivery'] & { limitText: string | null }
  /** The current wait, while the peer stands still for other sites. */
  wait?: WaitState
  id: string
  /** A short name that is unique among the peers: the folder of the peer's records, or else the end of its id. */
  name: string
  /** Where the peer's state comes from: its own records, its heartbeats, or only its partners' reports. */
  known: 'events' | 'status' | 'partners'
  presence: Presence
  /** The peer counts as left only because the peers that saw it have ended. It may still be training. */
  isOutOfSight?: true
  /** The peer reached the run's end, which early stopping, a deadline or the organizer may have set. */
  hasFinished?: true
  /** The time of the peer's latest event or heartbeat, or of the latest report by a partner. */
  lastSeenAt: number
  /** When the peer left, or when it was last seen before it was lost; null while it is live. */
  missingSince: number | null
  state: StateEvent['state'] | 'joining' | 'leaving' | 'unknown'
  detail: string | null
  /** Progress of what the detail describes, in [0, 1]. */
  fraction: number | null
  /** What runs the peer's training steps, such as `onnx-cpu`. */
  backend: string | null
  /** The names of the shards that the peer hosts, or is known to have exchanged. */
  shards: readonly string[]
  /** Who keeps a copy of a stage, slice or expert, as this peer last recorded it. */
  shardCopies?: readonly { shard: string; holder: string | null; time: number }[]
  /** Local steps finished. A later stage or slice shows those of the furthest first one. */
  step: number
  /**
   * The own updates of a later stage or slice, whose number depends on how many peers it serves. Absent for other
   * peers.
   */
  updates?: number
  tokens: number
  /** The throughput over about the last 20 steps, waits included; 0 while the peer makes no steps. `account.speed` has no waits. */
  tokensPerSecond: number | null
  /** Training loss, nats per token: mean of the recent steps, up to about 20. */
  loss: number | null
  validationLoss: number | null
  /** The median staleness of the last 32 exchanges that the peer initiated, in local steps. */
  staleness: number | null
  /** The local steps between two exchanges of a shard, over the last 32 that the peer initiated. */
  exchangePeriod: number | null
  /**
   * The local steps for which the peer used its last copy of an expert that others train, before it got the next one.
   */
  copyAge: number | null
  /**
   * The root mean square difference between the peer's parameters and its partners', over about the last 8 exchanges.
   */
  consensusDistance: number | null
  /** Share of the wall time after warm-up that went into steps, in [0, 1]. */
  trainingShare: number | null
  /** The shares of time spent waiting. Absent without records, and where nobody has waited. */
  waitingShares?: WaitingShares
  /**
   * The exchanges that the peer initiated. Without its records or heartbeats, they are those that its partners
   * recorded.
   */
  exchanges: ExchangeCounts
  bytesSent: number
  bytesReceived: number
  memory: MemoryState | null
  /** What the peer's training has cost. Null without its records, and for an external trainer. */
  cost: Cost | null
  warnings: number
  lastWarning: string | null
}

export interface MemoryState {
  /** The resident bytes of the peer's process. */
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
  /** How many exchanges `a` initiated; `b` initiated the rest. */
  initiatedByA: number
  /** The bytes in both directions, micro-batches included. */
  bytes: number
  lastAt: number
  /** The bytes and the outcome of their latest exchange; absent before the first. */
  latest?: { bytes: number; outcome: ExchangeOutcome }
  /** Whether their latest traffic crossed a relay; null if unknown. */
  path: 'direct' | 'relayed' | null
  /** Micro-batches that one of them took from the other, and the milliseconds that the latest ones took; null before the first. */
  calls: number
  callMs: number | null
  /** The bytes per second that micro-batches carried both ways, over about their last half minute. */
  callBytesPerSecond?: number
  /** Questions of one of them that the other's model answered. */
  answers: number
  /** The duration of the latest successful exchange; null before the first. */
  roundTripMs: number | null
  staleness: number | null
  consensusDistance: number | null
}

/**
 * The figures of all peers together. Means per peer are over the live ones, and at the end over those that left in
 * order.
 */
export interface Totals {
  live: number
  lost: number
  left: number
  /** Most local steps that a peer finished. In a resumed run, peers that have not come back do not count. */
  step: number
  /** Length of the run, if the specification is known: local steps of each peer, or tokens of all together. */
  totalSteps: number | null
  totalTokens: number | null
  /** The share of the run that is done, in [0, 1]. For a length in steps, it is the mean over the peers. */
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
  /** What the peers wait for, if anything. */
  holdUp?: HoldUpState
  /** The training loss and, in the next field, the validation loss, as means over the peers. Scores of the starting model count only while there are no others. */
  loss: number | null
  validationLoss: number | null
  /** The starting model's loss: the mean of the peers' first evaluations, without those of late joiners. */
  firstValidationLoss?: number
  /** The task's own metrics on validation data, as means of the peers' first and latest evaluations. The most telling one comes first. */
  metrics?: readonly { name: string; first: number | null; last: number }[]
  /** The share of all peers' wall time after warm-up that went into steps. */
  trainingShare: number | null
  /** The shares of time spent waiting. Absent without records, and where nobody has waited. */
  waitingShares?: WaitingShares
  /**
   * Root mean square distance of the peers' parameters to their mean, estimated from the latest difference d of each of
   * the n live peers: sqrt(mean(d^2) (n - 1) / (2 n)), exact in expectation for pairs drawn at random.
   */
  consensusDistance: number | null
  /** Whether `consensusDistance` is no estimate, but what the peers measured when they took their final mean. */
  isBeforeFinalMean?: boolean
  /** Present if some peers are known from heartbeats, which report only a sample of their exchanges and bytes. */
  isSample?: true
  /** All exchanges, each counted once. */
  exchanges: ExchangeCounts
  /** The share that succeeded of the last 32 exchanges that each peer initiated. */
  recentSuccess: number | null
  staleness: StalenessDistribution
  bytesSent: number
  bytesPerToken: number | null
  /** The cost of the peers whose cost is known. */
  cost: Cost | null
  warnings: number
}

interface HoldUpState {
  cause: 'processor' | 'link'
  /** The peer whose processor or link it is; null if no link stands out. */
  site: { id: string; name: string } | null
  /** The largest share of its time that a peer waits. */
  waiting: number
  /** Whether a peer has mostly waited, and for long enough to act on it. */
  isSevere: boolean
  /** The hold-up and its remedy, as sentences for people. */
  text: string
  remedy: string
}

export interface SlowestPeer {
  id: string
  name: string
  /** Why the peer counts as the slowest, for people, such as "sets the pace". */
  reason: string
}

/** The staleness of all successful exchanges, in the initiator's local steps. */
export interface StalenessDistribution {
  p50: number
  p95: number
  max: number
  /** At most 32 contiguous bins, each of which includes its `to`. */
  bins: readonly { from: number; to: number; count: number }[]
}

export interface WaitState {
  reason: 'away' | 'behind' | 'quorum' | 'secure-group' | 'link'
  /** Whom the peer waits for and why, as words that follow "Waiting for". */
  text: string
  /** Names of the awaited sites, as far as they are known. */
  sites: string[]
  /** When the wait began. */
  since: number
  /** The milliseconds after which the peer gives up; null if that depends on progress. */
  limitMs: number | null
}
