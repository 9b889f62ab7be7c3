import type { StepReport } from '../../compute/trainer/trainer.ts'
import type { Delivery } from '../../core/events/delivery.ts'
import type { LogCounts } from '../../core/events/log-counts.ts'
import type { ModelVersion } from '../../core/model/model-version.ts'
import type { Clock } from '../../core/time/clock.ts'
import { hashLong, type LongSource, type LongVector, release } from '../../core/vectors/long-vector.ts'
import type { LinkPacing } from '../../exchange/averager.ts'
import type { PeerId } from '../../network/transport.ts'
import type { ModelState } from '../../run/checkpoint/model-state.ts'
import type { FetchedState } from '../transfer/fetch-state.ts'
import type { ModelLender } from '../transfer/state-snapshot.ts'
import type { Claim, Holder } from './claim.ts'
import type { Ending, EndingActions } from './ending.ts'
import type { SiteReport } from './site-report.ts'

/** What names a state of the common model beside its version. Only the family that wrote a field reads it. */
export interface Origin {
  /** The updates that the model holds. Set under `sparse`. */
  logs?: LogCounts | undefined
  /** The averaging round whose mean a candidate is. Set under secure aggregation. */
  generation?: number | undefined
  /** A digest of the gradients that the model has taken. Set under all-reduce. */
  checksum?: number | undefined
}

/** A copy of the common model that must be read at once. Whoever asked for it releases its parameters. */
export type FrozenModel = ModelState & Pick<Origin, 'logs'>

/** A model that is to replace a site's own. */
export interface Adopted {
  /** The model's parameters. @default the site has them already */
  parameters?: LongSource | undefined
  version?: ModelVersion | undefined
  /** Where the model comes from; undefined after a rollback, from which all sites begin anew. */
  origin: Origin | undefined
  /** The step from which the site goes on, where sites train freely. Elsewhere the step follows from the version. */
  step?: number
}

/** A download of the prevailing model. */
export interface Fetched extends FetchedState {
  parameters: LongSource
  /** What the sender said about its model before the download. */
  sender: Holder | undefined
  /** Asks where the model's holders have got to by now. */
  latest(): Promise<Holder | undefined>
}

/** What a site needs beside downloaded parameters. */
export interface Supplement {
  /** Why another download may be better. */
  problem?: string | undefined
  install?(): Promise<void>
}

/** Where the next model comes from that all sites score. */
export interface CandidateSource {
  /** Whether the candidate is the trainer's own parameters, which no other site has. */
  isOwn: boolean
  /** How often the model has to be sent. */
  copies: number
}

/**
 * The model that the sites of a run agree on. Under gossip and averaging rounds it is each trainer's parameters, and
 * under `sparse` a replica beside them. Each family of algorithms implements this
 * interface once, over its `Averager`. Joining, checkpoints, pacing and recovery use only this interface, so they work
 * alike for all.
 */
export interface CommonModel extends ModelLender {
  /** Whether sites wait for each other in averaging rounds, which give all the same steps. */
  readonly hasAveragingRounds: boolean
  /** Whether all sites build the same copy from published updates, beside their trainers. No final mean is then needed. */
  readonly isReplicated: boolean
  /** Whether a site must hide everything but sums over several sites. */
  readonly isMasked: boolean
  /** Whether every step needs all sites' gradients. */
  readonly sharesSteps: boolean
  /** How much of this site's change has reached the model, where that can be less than all. */
  readonly delivery: Delivery | undefined

  // Joining

  /** Takes up the checkpoint, before any other peer can ask for the model. */
  open(): Promise<void>
  /** @throws MurmurError `RUN_MISMATCH` if a joiner's plan does not fit the other sites' */
  requireFittingPlan(): void

  // Checkpoints

  /**
   * Copies the common model.
   * @param own the trainer's state, if the caller has taken it. The result may be that very object.
   */
  freeze(own?: ModelState): Promise<FrozenModel>
  /** Adds the algorithm's own state to a checkpoint. @param write writes the model, and returns its step */
  saveWith(write: () => Promise<number>): Promise<void>

  // Comparing

  /** What this family adds to a site's claim about its model. */
  claim(): Partial<Claim>
  /** Whether a peer may average with this site. */
  admits(peer: PeerId): Promise<boolean>
  /**
   * Whether the sites' copies have forked: `open` if some site's copy cannot be merged with this one's, and `lost` if
   * this site must give way.
   */
  readonly fork: 'open' | 'lost' | undefined
  /** Groups sites whose copies can be merged; undefined if all can. Absent where copies never fork. */
  branches?(sites: readonly PeerId[], signal: AbortSignal): Promise<PeerId[][] | undefined>

  // Replacing. Trainer and averager must be idle.

  /** Called by `adopt()` when the trainer has the new model. */
  onAdopted(model: Adopted & { step: number }): Promise<void>
  /** Gives the trainer the separate copy. @returns false if there is none */
  restore(): Promise<boolean>
  /**
   * Catches up without a download. Absent where that is impossible.
   * @returns the sites whose model is faster to fetch
   */
  replay?(signal: AbortSignal): Promise<PeerId[]>
  fetchSupplement(fetched: Fetched, signal: AbortSignal): Promise<Supplement>
  adoptFetched(fetched: Fetched, signal: AbortSignal): Promise<void>

  // Pacing

  /**
   * Returns a promise if sending lags training by more than `steps`, which resolves when it has caught up. Absent where
   * exchanges show the lag.
   */
  overdue?(steps: number, signal: AbortSignal): Promise<void> | undefined
  /** The pace that `overdue` keeps, while the links set it. */
  readonly pacing?: LinkPacing | undefined
  /** What this site's reports say about its step under way. */
  readonly stepping: SiteReport['progress']
  /** Whether a site with this report has begun a step that needs this one. */
  isAwaitedBy(report: SiteReport | undefined): boolean
}

/**
 * How a family of algorithms trains. Only the site's life calls these methods: `onJoined` once, then `permit`, `train` and
 * `synchronize` again and again, and last `endSteps` and `finish`.
 */
export interface TrainingSteps {
  /** Called when the site holds the swarm's parameters. */
  onJoined(): Promise<void>
  /** Called before the first step, and again after each pause or replacement. */
  beginSteps(signal: AbortSignal): Promise<void>
  /** Waits for other sites. @returns the last step that this site may make before it asks again */
  permit(signal: AbortSignal): Promise<number>
  train(until: number, onStep: (report: StepReport) => void, signal: AbortSignal): Promise<void>
  /** The first step, beyond `step`, that ends with an averaging round; Infinity if none does. */
  nextRound(step: number): number
  synchronize(step: number, signal: AbortSignal): Promise<void>
  /** Marks the site as finished, and lets the last step end at all sites. */
  endSteps(signal: AbortSignal): Promise<void>
  /** Waits for the other sites, and leaves the final model in the trainer. Rejects with the signal's reason. */
  finish(actions: EndingActions, signal: AbortSignal): Promise<Ending>
}

/** The source of a family's candidates for the best model, which all sites score. */
export interface Candidates {
  candidateSource(otherSites: number): CandidateSource
  /** Makes all sites hold a recent model. @returns the bytes that this took; undefined if the site has replaced its model meanwhile */
  prepareCandidate(signal: AbortSignal): Promise<number | undefined>
  /** Copies the model that is named, or the latest. @returns its name; undefined if this site has only its own parameters */
  copyCandidate(into: LongVector, name: Origin, signal: AbortSignal): Promise<Origin | undefined>
}

export type FamilyModel = CommonModel & TrainingSteps & Candidates

/** The hash by which results and reports name the model. */
export async function hashOf(model: Pick<CommonModel, 'freeze'>, clock: Clock): Promise<string> {
  const { parameters } = await model.freeze()
  return await hashLong(parameters, clock).finally(() => release(parameters))
}
