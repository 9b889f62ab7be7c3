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
  /** Continues a text, not an empty one, with the newest parameters or the final ones; `written` follows unless the model cannot write. */
  | { type: 'write'; prompt: string; tokens: number }

/** What the worker tells its page. */
export type PeerMessage =
  | { type: 'run'; run: RunDescription }
  | { type: 'state'; state: PeerState; detail?: string; outcome?: Outcome }
  /** The peer's progress, which is sent at most once a second. */
  | { type: 'progress'; progress: Progress }
  | { type: 'written'; text: string }
  /** The peer has ended; `look` begins anew. */
  | { type: 'failed'; error: ErrorData }

export type PauseReason = 'person' | 'hidden' | 'offline' | 'metered' | 'battery'

export type PeerState = 'looking' | 'ready' | 'preparing' | 'fetching' | 'training' | 'paused' | 'finished' | 'left'

/**
 * What a finished page holds. `shared`: the run's model. `earlier`: the last model of a run that delivers an earlier
 * one, which scored better. `apart`: a model that the run did not end with.
 */
export type Outcome = 'shared' | 'earlier' | 'apart'

export type Backend = 'cpu' | 'webgpu'

/** What the person has answered about the present files. An answer is absent until its question has been asked. */
export interface FileAnswers {
  /** Whether the page trains on placeholders instead of the files' personal details. */
  redacts?: boolean
  /** Whether the page may train on them in a public run. */
  acceptsExposure?: boolean
}

export interface JoinSettings extends FileAnswers {
  /** What others call this peer. */
  name: string
  backend: Backend
  threads: number
  microBatches: number
  /** Files to train on, which stay in the page. None: the run's own text. */
  files: readonly File[]
  /** Whether the others may learn the size of these files, and the scores on them. */
  sharesScores: boolean
  /** What this device has done for the run on earlier visits. */
  earlier?: Tally | undefined
}

/** What a person needs to know of a run to decide whether to join. */
export interface RunDescription {
  /** Tells this run from all others, also from one that was started anew with equal settings. */
  id: string
  name: string
  /** Name of the inviting peer; undefined for a bootstrap node. */
  host?: string
  model: { kind: string; parameters: number }
  /** Whether the run's text can be had; without it, the person needs files. */
  text: boolean
  /** The bytes of the parameters and of the run's text, which are loaded before the first step. */
  modelBytes: number
  textBytes: number
  /** The bytes in memory while training. */
  memoryBytes: number
  /** The fewest micro-batches with which a batch fits into this device's memory. */
  microBatches: number
  /** The run's limit on the bytes of a peer's exchanges in an hour, if it has one. */
  mostHourlyBytes?: number | undefined
  travels: Travel
  /** Tells this page's peer from those of the browser's other tabs; undefined where it cannot. */
  identity?: string | undefined
  /** Why this device cannot take part; undefined if it can. */
  obstacle?: string
}

/** What a page's peer sends to the others, in a volunteer's words. */
export interface Travel {
  always: readonly string[]
  /** What it withholds if the text is the volunteer's own. */
  aboutText: readonly string[]
}

/** What a device has done for a run, over all its visits. */
export interface Tally {
  steps: number
  /** The tokens that this device has trained on, and (in the next field) those of all others. */
  tokens: number
  othersTokens: number
  /** The number of successful exchanges. */
  exchanges: number
  /** The bytes that it has sent to peers and received from them. */
  trafficBytes: number
  /** The bytes that the peer sent and received while it trained, and how long it trained. */
  trainingBytes: number
  trainingMs: number
}

export interface Progress {
  tally: Tally
  /** Files and records that are left out, a line each. */
  skipped?: readonly string[]
  /** Mean training loss of the last steps; null before the first. */
  loss: number | null
  /** The loss of the swarm's newest average, as its peers report it. */
  swarmLoss: number | null
  /** The first and the latest validation loss on this device's text. */
  validation?: { first: number; last: number } | undefined
  peers: number
  tokensPerSecond: number
}
