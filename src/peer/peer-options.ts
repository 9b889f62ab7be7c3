import type { SharedMoments } from '../exchange/averager.ts'
import type { CheckpointStore } from '../run/checkpoint/checkpoint-store.ts'
import type { FinishInit } from './ending/finish.ts'
import type { CollectionComponents } from './shards/hosting/part-collection.ts'
import type { Throttle } from './training/limits/cpu-throttle.ts'
import type { PauseReason } from './training/limits/pauses.ts'
import type { PrivacyBudget } from './training/progress/privacy-budget.ts'
import type { ScorecardComponents, ScorecardInit } from './training/report/scorecard.ts'

export interface PeerComponents extends CollectionComponents, ScorecardComponents {
  checkpoints: CheckpointStore
  /** Set under differential privacy. The peer stops when the budget is spent. */
  privacy?: PrivacyBudget | undefined
  /** Asked every second. @default it never pauses */
  pauseReason?: PauseReason | undefined
  /** Runs each step. @default steps follow each other at once */
  throttle?: Throttle | undefined
}

export interface PeerInit extends ScorecardInit, FinishInit {
  /**
   * Peers, this one included, that must hold the swarm's parameters before the first step. The wait ends after one minute, or after 30
   * minutes in a run with a base or a user's loop. Must be >= 1. @default 1
   */
  quorum?: number
  /** Replaces `quorum` during the wait, where an organizer learns that sites cannot come. */
  currentQuorum?: (() => number) | undefined
  /** Which optimizer moments it sends to partners, where sites train together. @default 'both' */
  moments?: SharedMoments | undefined
  /** Fewer peers do not begin the run, and fail with `TIMED_OUT`. @default 1 */
  minSites?: number | undefined
  /** Seconds to wait for the quorum instead. */
  waitTimeout?: number | undefined
  /** Others are there already, as far as it knows: says so if it finds none. @default false */
  joins?: boolean | undefined
  /** Whether it has room for another part of the model, and may leave a crowded one for it. @default it stays */
  moves?: ((part: number) => boolean) | undefined
}
