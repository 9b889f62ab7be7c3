import type { Delivery } from '../core/events/delivery.ts'
import { addOutcome, type ExchangeCounts, noExchanges } from '../core/events/exchange-counts.ts'
import type { LogCounts } from '../core/events/log-counts.ts'
import type { ExchangeFailure, ExchangeOutcome, Telemetry, Waited } from '../core/events/telemetry.ts'
import type { ProcessorTime } from '../core/machine/processor-time.ts'
import type { Random } from '../core/math/random.ts'
import type { Reputation } from '../core/mesh/reputation.ts'
import type { Shard, TensorSlot } from '../core/model/layout.ts'
import type { Clock } from '../core/time/clock.ts'
import type { LongSource, LongVector, RangeHash } from '../core/vectors/long-vector.ts'
import type { GradientReducer, ParameterHost } from '../core/vectors/parameters.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import type { AggregationRule } from './aggregation/aggregation-rule.ts'

/**
 * An averaging algorithm at work: decides when and with which peers this peer averages, and how values are combined and
 * encoded. It reads and changes parameters through the `ParameterHost` alone. Only a synchronous algorithm holds
 * training up, at its barriers or over a step's gradient; the others leave both undefined.
 */
export interface Averager {
  /** Names of the shards this peer averages. */
  readonly hosts: readonly string[]
  readonly counters: AveragingCounters
  /** Begins to answer partners. Call it before the first `onStep` or `exchange`. */
  start(): Promise<void>
  /**
   * Begins nothing new, lets what is under way end, or cuts it short when the signal fires. Once it has resolved, the
   * averager touches the parameters no more. It may be called more than once.
   */
  stop(signal: AbortSignal): Promise<void>
  /** Call it whenever local steps have finished, with their total number. It starts what is due and returns at once. */
  onStep(step: number): void
  /**
   * Averages one shard now, or as soon as the exchange under way is over; never throws. Calls for a shard that still
   * waits share one exchange.
   */
  exchange(shard: string): Promise<ExchangeOutcome>
  readonly barriers?: Barriers
  readonly reduceGradient?: GradientReducer
  readonly shared?: SharedModel
  readonly outer?: OuterOptimizer
  /** This site's share of the latest weighted sum, after all bounds. */
  readonly weight?: number | undefined
}

export interface SavedOuterState {
  /** The parameters after the last outer step; for a user's rule, all its vectors in a row. */
  phi: Float32Array
  /** The outer momentum; empty for a user's rule. */
  velocity: Float32Array
  /** The number of outer steps so far. */
  age: number
}

/** The state that DiLoCo and similar algorithms carry between averaging rounds, for checkpoints. */
export interface OuterOptimizer {
  /** Runs a task on the current state. No averaging round runs meanwhile. */
  hold(task: (state: SavedOuterState) => Promise<void>): Promise<void>
  /**
   * Restores a saved state. Call it after the averager's `start`.
   * @param isExact whether the parameters were saved with it; otherwise only the momentum counts
   */
  resume(state: SavedOuterState, isExact: boolean): void
  /** Restores only what belongs to this site, after it has caught up with the others. They hand over the rest. */
  resumeOwn?: ((state: SavedOuterState) => void) | undefined
}

/** The options of `SharedModel.flush`. */
export interface FlushInit {
  /** Whether the run should end on time, even if much of the site's change is still unsent. @default false */
  isUrgent?: boolean
  /** Called again and again while the rest is sent, with the share of the site's change that has been delivered. */
  onWait?(progress: { delivered: number; waitedMs: number }): void
}

/** The pace of steps that wait for the links. */
export interface LinkPacing {
  /** The milliseconds from one step to the next. */
  stepMs: number
  /** The milliseconds that a step takes without waiting. */
  computeMs: number
}

/** A model that all sites hold beside their own. Checkpoints, joiners and the result get this one. */
export interface SharedModel {
  /** The final model, which changes no more, and the sites that had the same. Undefined until `agree` has resolved. */
  readonly final: { parameters: Float32Array; version: LogCounts; holders?: readonly PeerId[] } | undefined
  /** Whether the trainer has parameters that it will never publish, because it has trained alone. */
  readonly isBehindTrainer: boolean
  /** Whether updates cannot take this site and some other to one model, so that `branches` is worth asking. */
  readonly isForked: boolean
  /**
   * How much of this site's training has reached the model. It is cheap to read, undefined in the first steps, and
   * final after `flush`.
   */
  readonly delivery?: Delivery | undefined
  /** The pace that `overdue` keeps, while the links and not the steps set it. @default they never do */
  readonly pacing?: LinkPacing | undefined
  /** Whether this site's copy only approximates the model that the others hold, until `agree`. @default false */
  readonly isInexact?: boolean
  /** Whether updates that a site published while it was out of reach have yet to arrive. @default false */
  lacksBacklogOf?(site: PeerId): boolean
  /**
   * Starts again from parameters that the trainer has been given.
   * @param version the version of those parameters. @default they are a new start
   * @param values the parameters. @default the trainer's
   */
  reset(version?: LogCounts, values?: LongSource): Promise<void>
  copy(into: LongVector): Promise<LogCounts>
  /** The hashes of the model for which `copy`, `lend` or `final` gave this very object, if they are known already. */
  hashesAt?(version: LogCounts): readonly RangeHash[] | undefined
  /** Copies the model for another member. Unlike `copy`, it includes all that the trainer has learned alone. */
  lend(into: LongVector): Promise<LogCounts>
  /**
   * Copies the model as it is or was at a version, as far as the stored updates allow. Sites then get the same bits, but for statistics
   * and very large values.
   * @param version the version to copy. @default the latest
   */
  copyAt?(into: LongVector, version: LogCounts | undefined, signal: AbortSignal): Promise<LogCounts>
  /**
   * Groups this site and those that answer by the model to which stored updates can take them. This site is in no group
   * if most refuse its updates. @default there is one group
   */
  branches?(sites: readonly PeerId[], signal: AbortSignal): Promise<PeerId[][]>
  /**
   * Gives the trainer the updates that it has missed. The averager must be stopped.
   * @returns the sites whose model is faster to fetch; none if the updates sufficed
   */
  catchUp(step: number, signal: AbortSignal): Promise<PeerId[]>
  /**
   * Fetches the model of one of these sites rounded to 8 bits, if the exact one would take longer than `exactMs` on this
   * site's link. Its version is marked as inexact. The averager must be stopped.
   * @returns undefined if the exact model should be fetched instead
   */
  fetchRounded?(
    into: LongVector,
    init: { sites: readonly PeerId[]; exactMs: number },
    signal: AbortSignal,
  ): Promise<{ version: LogCounts; source: PeerId } | undefined>
  /**
   * Returns a promise if the next step should wait for the link: because of `pacing`, or because publishing lags
   * training by more than `steps`. Call it just before the trainer goes on.
   */
  overdue(steps: number, signal: AbortSignal): Promise<void> | undefined
  /**
   * Publishes the latest changes and then what is still unsent, and waits until the others have them. Call it after the
   * last step.
   * @param mostMs the longest time to spend on what is still unsent
   */
  flush(signal: AbortSignal, mostMs?: number, init?: FlushInit): Promise<void>
  /**
   * Stops averaging, and arrives at one model with these sites.
   * @returns the sites that took part, this one included
   */
  agree(sites: () => readonly PeerId[], waitMs: number, signal: AbortSignal): Promise<PeerId[]>
}

/** Where training waits for the others. */
export interface Barriers {
  /** The first step, beyond `step`, after which training waits; Infinity if there is none. */
  after(step: number): number
  /**
   * Does the work of the barrier after `step` finished steps. Training goes on when it has resolved. It never rejects.
   */
  synchronize(step: number, signal: AbortSignal): Promise<void>
  /**
   * Waits until slower members have completed this peer's last averaging round too. The peer calls this before it
   * announces another phase. Never rejects.
   */
  drain?(signal: AbortSignal): Promise<void>
}

export type { ExchangeOutcome }

/**
 * What an averager has counted since `start`. The inherited fields count the exchanges that this peer initiated, by
 * outcome.
 */
export interface AveragingCounters extends ExchangeCounts {
  /** Exchanges this peer answered and applied. */
  served: number
  /** What others published and this peer did not mix, by reason. */
  dropped: Partial<Record<ExchangeFailure, number>>
  /** Periods that passed while the shard's previous exchange still waited. */
  skipped: number
  /** The bytes sent in exchanges of both roles, framing included. */
  bytesSent: number
  bytesReceived: number
  /** Local steps between snapshot and application, of the last `RECENT_STALENESS` exchanges this peer initiated. */
  staleness: number[]
}

const RECENT_STALENESS = 256

/** Parameters that have passed between this peer and another. */
export interface Transfer {
  partner: PeerId
  /** Whether the time is that of the partner's parameters alone. Otherwise it includes the arrival of this peer's. */
  isInbound?: boolean
  bytes: number
  ms: number
}

export interface LastStep {
  /** The number of local steps finished. */
  step: number
  /** The step's learning rate. It is NaN before a session's first step, and for a loop that does not say. */
  learningRate: number
}

export interface AveragerComponents {
  transport: Transport
  parameters: ParameterHost
  /** The shards this peer hosts, as the layout has them. */
  shards: readonly Shard[]
  /** The tensors of the whole model. @default one for each shard */
  tensors?: readonly TensorSlot[]
  /** This peer's latest step. Every peer that trains passes it. */
  lastStep?: (() => LastStep) | undefined
  /** Whether some peer is about to get the swarm's parameters. @default never */
  joining?(): boolean
  /** Whether this site must not share its values for now. Pairs, `fragments` and `sparse` obey. @default never */
  isHeld?(): boolean
  /**
   * Returns a number that is equal for equal models, under all-reduce. When an averaging round shows another number,
   * `onOtherModel` is called for each member that may have it. @default unchecked
   */
  checksum?(): number | undefined
  onOtherModel?(peer: PeerId): void
  /** Whether this site has found its setup to be like the others', so that large updates are due to its data. @default false */
  isAlike?(): boolean
  /** The run's id: partners of another run are refused. */
  run: string
  /** Live peers, this one not among them, that host the shard. */
  partners(shard: string): readonly PeerId[]
  /** The peers among `partners` that still have steps to make. */
  training(shard: string): readonly PeerId[]
  /** Names of the shards that another peer hosts, as it last announced them. */
  shardsOf(peer: PeerId): readonly string[]
  /** The region that a peer, or this one, says it is in; undefined if it does not say. */
  regionOf(peer: PeerId): string | undefined
  /** Local steps that another peer has finished, as it last said; 0 if it has not said yet. */
  progress(peer: PeerId): number
  /** Probes peers that this one is waiting for. Those that are no longer there soon cease to be partners. */
  recheck(peers: readonly PeerId[]): void
  /** What the other peers have proven to this one. */
  reputation: Reputation
  /**
   * How other peers' values count, for algorithms that count one peer after the other: `pairwise`, `sparta`, `easgd`,
   * `d-psgd`, `noloco`, `choco`, and what a `compressor` sends. A ring never sees a single peer's values. The rule must
   * be the same at all peers of a run.
   * @default the mean
   */
  aggregate?: AggregationRule
  /**
   * How this site counts in the model. It is present at all peers of a run whose sites bring their own data, and
   * otherwise at none.
   */
  contribution?: Contribution | undefined
  /** Called with the cause and duration whenever an averaging round has held training up. */
  onWait?: ((cause: keyof Waited, ms: number) => void) | undefined
  /** Called when bytes have passed between this peer and another, with the time that they took. */
  onTransfer?: ((transfer: Transfer) => void) | undefined
  /** How averaging rounds wait for members that still compute. @default that time counts against the round's timeout */
  stragglers?: StragglerPolicy | undefined
  /** Called with the error that broke an averaging round. What it throws ends the training. */
  onBrokenRound?: ((error: unknown) => void) | undefined
  clock: Clock
  /** Reads the processor time used so far. Absent where exchanges take none, as in virtual time. */
  processorTime?: (() => ProcessorTime) | undefined
  random: Random
  telemetry: Telemetry
}

export interface StragglerPolicy {
  /** The longest wait in one averaging round. */
  readonly patienceMs: number
  /** Called again and again during a wait, and without peers when it is over. */
  onWait(peers: readonly PeerId[], waitedMs: number): void
}

/** The optimizer's moments that a site sends to partners. With `none` it takes none either. */
export type SharedMoments = 'both' | 'second' | 'none'

/** How a site with its own data counts in the model. */
export interface Contribution {
  /**
   * The site's weight in a mean: its share of the model divided by its number of steps. Undefined if unknown, and then
   * it counts like its partner.
   */
  weight(): number | undefined
  /** The site's weight in a sum of gradients; 0 if unknown. @default it counts like the others */
  share?(): number
  /**
   * This site's weight in an averaging round with these others, and the mean weight of all. Absent unless sites are
   * weighted by examples.
   */
  exampleWeights?: ((others: readonly PeerId[]) => { own: number; mean: number }) | undefined
  /**
   * The largest share of the way to a partner that one exchange moves this site, whatever weight that partner claims.
   * It is in [1/2, 1).
   */
  readonly furthest: number
  /** Local steps after which `every: auto` exchanges a shard, even if that takes more of the processor than usual. */
  period(): number
  /** The steps of a whole run, if the site may take its time over them; else undefined, as under a deadline. */
  pacedSteps?(): number | undefined
  /** Whether another site has left the run for good, was removed, or has finished. @default none has */
  hasLeft?(site: PeerId): boolean
  readonly moments: SharedMoments
  /** Whether the run gives all sites the same steps and weight. */
  readonly hasEqualSteps: boolean
  /**
   * Whether the site trains in step with the others. It is false for a loop without a known end, which trains freely.
   * Read it only once the averager has started.
   */
  readonly isCoordinated: boolean
}

/** Counts what an exchange came to. */
export function countOutcome(counters: AveragingCounters, outcome: ExchangeOutcome): void {
  Object.assign(counters, addOutcome(counters, outcome))
}

/** Records the staleness of a successful exchange. */
export function countStaleness(counters: AveragingCounters, steps: number): void {
  counters.staleness.push(steps)
  if (counters.staleness.length > RECENT_STALENESS) counters.staleness.shift()
}

export type AveragerFactory = (components: AveragerComponents) => Averager

export function zeroCounters(): AveragingCounters {
  return {
    ...noExchanges,
    served: 0,
    dropped: {},
    skipped: 0,
    bytesSent: 0,
    bytesReceived: 0,
    staleness: [],
  }
}
