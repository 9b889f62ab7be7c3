import type { ErrorData } from '../../core/errors.ts'

/** What a page tells the worker that runs its peer. */
export type PageMessage =
  /** Connects to the inviting peer and describes its run. Nothing is computed yet. */
  | { type: 'look'; invitation: string }
  | { type: 'join'; settings: JoinSettings }
  /** Leaves the swarm, and keeps what is needed to go on. */
  | { type: 'pause'; reason: PauseReason }
  | { type: 'resume' }
  /** Leaves the swarm for good. */
  | { type: 'leave' }
  /** Continues a text, not an empty one, with the newest parameters while it trains; `written` follows unless the model cannot write. */
  | { type: 'write'; prompt: string; tokens: number }

/** What the worker tells its page. */
export type PeerMessage =
  | { type: 'run'; run: RunDescription }
  | { type: 'state'; state: PeerState; detail?: string }
  /** The peer's progress, which is sent at most once a second. */
  | { type: 'progress'; progress: Progress }
  | { type: 'written'; text: string }
  /** The peer has ended; `look` begins anew. */
  | { type: 'failed'; error: ErrorData }

export type PauseReason = 'person' | 'hidden' | 'offline' | 'metered' | 'battery'

export type PeerState = 'looking' | 'ready' | 'preparing' | 'fetching' | 'training' | 'paused' | 'finished' | 'left'

export interface JoinSettings {
  /** What others call this peer. */
  name: string
  backend: 'cpu' | 'webgpu'
  threads: number
  microBatches: number
  /** Files to train on, which stay in the page. None: the run's own text. */
  files: readonly File[]
}

/** What a person needs to know of a run to decide whether to join. */
export interface RunDescription {
  id: string
  name: string
  /** Name of the inviting peer; undefined for a bootstrap node. */
  host?: string
  model: { kind: string; parameters: number }
  /** Whether the run's text can be had; without it, the person needs files. */
  text: boolean
  /** The bytes to load before the first step, and (in the next field) those in memory while training. */
  loadBytes: number
  memoryBytes: number
  /** The fewest micro-batches with which a batch fits into this device's memory. */
  microBatches: number
  /** Estimated bytes sent and received in an hour. */
  hourlyBytes: number
  /** Why this device cannot take part; undefined if it can. */
  obstacle?: string
}

export interface Progress {
  /** Files and records that are left out, a line each. */
  skipped?: readonly string[]
  /** The steps that this peer has made. */
  steps: number
  /** Mean training loss of the last steps; null before the first. */
  loss: number | null
  /** The loss of the swarm's newest average, as its peers report it. */
  swarmLoss: number | null
  peers: number
  tokensPerSecond: number
  /** Tokens that this peer trained on. */
  tokens: number
  /** Fraction of the swarm's tokens that this peer trained on. */
  share: number
  sentBytes: number
  receivedBytes: number
  exchanges: { succeeded: number; failed: number }
}
