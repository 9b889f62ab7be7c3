import type { SharedMoments } from '../../exchange/averager.ts'
import type { CheckpointStore } from '../../run/checkpoint/checkpoint-store.ts'
import type { PrivacyBudget } from '../disclosure/privacy-budget.ts'
import type { FinishInit } from '../member/ending.ts'
import type { PaceNoticeInit } from '../progress/pace-notice.ts'
import type { CollectionComponents } from '../shards/hosting/shard-collection.ts'
import type { Throttle } from '../training/limits/cpu-throttle.ts'
import type { PauseReason } from '../training/limits/pauses.ts'
import type { ScorecardComponents, ScorecardInit } from '../training/report/scorecard.ts'

/** The objects that `createPeer` builds a peer from: transport, trainer, clock, stores and limits. */
export interface PeerComponents extends CollectionComponents, ScorecardComponents {
  checkpoints: CheckpointStore
  /** The privacy budget, set only under differential privacy. The peer stops when it is spent. */
  privacy?: PrivacyBudget | undefined
  /** Returns why training must pause, if it must. It is asked every second. @default it never pauses */
  pauseReason?: PauseReason | undefined
  /** Runs each step, and may delay it to limit processor use. @default steps follow each other at once */
  throttle?: Throttle | undefined
}

/** The settings of a peer that `createPeer` builds. */
export interface PeerInit extends ScorecardInit, FinishInit, PaceNoticeInit {
  /**
   * The number of peers, this one included, that must hold the swarm's parameters before the first step. Must be >= 1.
   * @default 1; but `startPeer` waits for a second site with data if sites bring their own
   */
  quorum?: number | undefined
  /** Returns the number that replaces `quorum` during the wait, since an organizer may learn that sites cannot come. */
  currentQuorum?: ((waitedMs: number) => number) | undefined
  /** Whether the first step also needs a second site with data. Keepers and hosts of later stages have none. @default false */
  awaitsPartner?: boolean | undefined
  /** The optimizer moments that the peer sends to partners, where sites train together. @default 'both' */
  moments?: SharedMoments | undefined
  /** The least number of peers that begin the run. Fewer fail with `TIMED_OUT`. @default 1 */
  minSites?: number | undefined
  /** The seconds to wait for the quorum. Then the peer fails with `TIMED_OUT`. @default it goes on waiting */
  waitTimeout?: number | undefined
  /** Whether the peer expects others to be there already. It then warns if it finds none. @default false */
  joins?: boolean | undefined
  /**
   * Returns whether the peer has room for the stage or slice with this index, and so may leave a crowded one for it.
   * @default it stays
   */
  moves?: ((part: number) => boolean) | undefined
}
