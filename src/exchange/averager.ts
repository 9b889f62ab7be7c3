import type { Clock } from '../core/clock.ts'
import type { Delivery } from '../core/delivery.ts'
import { addOutcome, type ExchangeCounts, noExchanges } from '../core/exchange-counts.ts'
import type { Shard, TensorSlot } from '../core/layout.ts'
import type { LogCounts } from '../core/log-counts.ts'
import type { LongSource, LongVector, RangeHash } from '../core/long-vector.ts'
import type { GradientReducer, ParameterHost } from '../core/parameters.ts'
import type { ProcessorTime } from '../core/processor-time.ts'
import type { Random } from '../core/random.ts'
import type { Reputation } from '../core/reputation.ts'
import type { ExchangeFailure, ExchangeOutcome, Telemetry, Waited } from '../core/telemetry.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import type { AggregationRule } from './aggregation/aggregation-rule.ts'
import type { CommonMean } from './secure/common-mean.ts'

/**
 * An averaging algorithm at work: decides when and with which peers this peer averages, and how values are combined and
 * encoded. It reads and changes parameters through the `ParameterHost` alone. Only a synchronous algorithm holds
 * training up, at its barriers or over a step's gradient; the others leave both undefined.
 */
export interface Averager {
  /** Names of the shards this peer averages. */
  readonly hosts: readonly string[]
  readonly counters: AveragingCounters
  /** Begins to answer partners. */
  start(): Promise<void>
  /**
   * Begins nothing new, lets what is under way end, or cuts it short when the signal fires. Once it has resolved, the
   * averager touches the parameters no more. Idempotent.
   */
  stop(signal: AbortSignal): Promise<void>
  /** Called when local steps are finished, `step` in all. Starts what is due and returns at once. */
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
  /** This site's part of the latest weighted sum, after all bounds. */
  readonly weight?: number | undefined
}

export interface SavedOuterState {
  /** The parameters after the last outer step; for a user's rule, all its vectors in a row. */
  phi: Float32Array
  /** Their momentum; empty for a user's rule. */
  velocity: Float32Array
  /** Outer steps so far. */
  age: number
}

/** What DiLoCo and its kin keep between rounds, for checkpoints. */
export interface OuterOptimizer {
  /** No round runs during the task. */
  hold(task: (state: SavedOuterState) => Promise<void>): Promise<void>
  /** After `start`. @param isExact whether the parameters were saved with it; else only the momentum counts */
  resume(state: SavedOuterState, isExact: boolean): void
}

/** A model that all sites hold beside their own. Checkpoints, joiners and the result get this one. */
export interface SharedModel {
  /** After `agree`: the model itself, which changes no more, and the sites that had the same. */
  readonly final: { parameters: Float32Array; version: LogCounts; holders?: readonly PeerId[] } | undefined
  /** Whether the trainer has parameters that it will never publish, because it has trained alone. */
  readonly isBehindTrainer: boolean
  /** Whether updates cannot take this site and some other to one model, so that `branches` is worth asking. */
  readonly isForked: boolean
  /** Cheap to read. Undefined in this site's first steps, and final after `flush`. */
  readonly delivery?: Delivery | undefined
  /**
   * Starts again from parameters that the trainer has been given.
   * @param version @default they are a new start
   * @param values @default the trainer's
   */
  reset(version?: LogCounts, values?: LongSource): Promise<void>
  copy(into: LongVector): Promise<LogCounts>
  /** The hashes of the model for which `copy`, `lend` or `final` gave this very object, if they are known already. */
  hashesAt?(version: LogCounts): readonly RangeHash[] | undefined
  /** Like `copy`, for another member, with all that the trainer has learned alone. */
  lend(into: LongVector): Promise<LogCounts>
  /**
   * Copies the model as it is or was at a version, as far as the stored updates allow. Sites then get the same bits, but for statistics
   * and very large values.
   * @param version @default the latest
   */
  copyAt?(into: LongVector, version: LogCounts | undefined, signal: AbortSignal): Promise<LogCounts>
  /** Groups this site and those that answer by the model to which stored updates can take them. It is in none if most refuse its updates. @default there is one */
  branches?(sites: readonly PeerId[], signal: AbortSignal): Promise<PeerId[][]>
  /**
   * Gives the trainer the updates that it has missed. The averager must be stopped.
   * @returns the sites whose model is faster to fetch; none if the updates sufficed
   */
  catchUp(step: number, signal: AbortSignal): Promise<PeerId[]>
  /** If publishing lags training by more than these steps: resolves when it has caught up. */
  overdue(steps: number, signal: AbortSignal): Promise<void> | undefined
  /**
   * After the last step: publishes the latest changes and then what is still unsent, and waits until the others have them.
   * @param mostMs for what is still unsent
   */
  flush(signal: AbortSignal, mostMs?: number): Promise<void>
  /**
   * Stops averaging, and arrives at one model with these sites.
   * @returns those that took part, this one included
   */
  agree(sites: () => readonly PeerId[], waitMs: number, signal: AbortSignal): Promise<PeerId[]>
}

/** Where training waits for the others. */
export interface Barriers {
  /** The first step, beyond `step`, after which training waits; Infinity if there is none. */
  after(step: number): number
  /** What is done there, `step` steps being finished; training goes on when it has resolved. Never rejects. */
  synchronize(step: number, signal: AbortSignal): Promise<void>
  /** Waits until slower members have completed this peer's last round too. The peer calls this before it announces another phase. Never rejects. */
  drain?(signal: AbortSignal): Promise<void>
}

export type { ExchangeOutcome }

/** Since `start`: exchanges that this peer initiated, by outcome, and what else it counts. */
export interface AveragingCounters extends ExchangeCounts {
  /** Exchanges this peer answered and applied. */
  served: number
  /** What others published and this peer did not mix, by reason. */
  dropped: Partial<Record<ExchangeFailure, number>>
  /** Periods that passed while the shard's previous exchange still waited. */
  skipped: number
  /** Of exchanges in both roles, framing included. */
  bytesSent: number
  bytesReceived: number
  /** Local steps between snapshot and application, of the last `RECENT_STALENESS` exchanges this peer initiated. */
  staleness: number[]
}

const RECENT_STALENESS = 256

export interface LastStep {
  /** Local steps finished. */
  step: number
  /** NaN before a session's first step, and for a loop that does not say. */
  learningRate: number
}

export interface AveragerComponents {
  transport: Transport
  parameters: ParameterHost
  /** The shards this peer hosts, as the layout has them. */
  shards: readonly Shard[]
  /** Of the whole model. @default one for each shard */
  tensors?: readonly TensorSlot[]
  /** This peer's latest step. Every peer that trains passes it. */
  lastStep?: (() => LastStep) | undefined
  /** Whether some peer is about to get the swarm's parameters. @default never */
  joining?(): boolean
  /** Whether this site must keep its values to itself for now. Pairs and `sparse` obey. @default never */
  isHeld?(): boolean
  /** Under all-reduce: a number that is equal for equal models, and a call for each member of a round that had another. @default unchecked */
  checksum?(): number | undefined
  onOtherModel?(peer: PeerId): void
  /** Whether this site has found its setup to be like the others', so that large updates are due to its data. @default false */
  isAlike?(): boolean
  /** The run's id: partners of another run are refused. */
  run: string
  /** Live peers, this one not among them, that host the shard. */
  partners(shard: string): readonly PeerId[]
  /** Those of them that have steps to make. */
  training(shard: string): readonly PeerId[]
  /** Names of the shards that another peer hosts, as it last announced them. */
  shardsOf(peer: PeerId): readonly string[]
  /** Where a peer says it is, this one included; undefined if it does not say. */
  regionOf(peer: PeerId): string | undefined
  /** Local steps that another peer has finished, as it last said; 0 if it has not said yet. */
  progress(peer: PeerId): number
  /** Asks whether peers that keep this one waiting are still there: if not, they are soon no partners any more. */
  recheck(peers: readonly PeerId[]): void
  /** What the other peers have proven to this one. */
  reputation: Reputation
  /**
   * How other peers' values count, for algorithms that count one peer after the other: `pairwise`, `sparta`, `easgd`, `d-psgd`,
   * `noloco`, `choco`, and what a `compressor` sends. A ring has no single peer's values. The same at all peers of a run.
   * @default the mean
   */
  aggregate?: AggregationRule
  /** Present at all peers of a run whose sites bring their own data, and else at none. */
  contribution?: Contribution | undefined
  /** Where secure aggregation keeps the last mean, which outlives an averager. @default in the averager */
  commonMean?: CommonMean | undefined
  /** Told why a round held training up. */
  onWait?: ((cause: keyof Waited, ms: number) => void) | undefined
  /** How rounds wait for members that still compute. @default that time counts against the round's timeout */
  stragglers?: StragglerPolicy | undefined
  /** Told why a round broke. What it throws ends the training. */
  onBrokenRound?: ((error: unknown) => void) | undefined
  clock: Clock
  /** Absent where exchanges take no processor time, as in virtual time. */
  processorTime?: (() => ProcessorTime) | undefined
  random: Random
  telemetry: Telemetry
}

export interface StragglerPolicy {
  /** Longest wait in one round. */
  readonly patienceMs: number
  /** Called again and again during a wait, and without peers when it is over. */
  onWait(peers: readonly PeerId[], waitedMs: number): void
}

/** Which of its optimizer's moments a site sends to partners. With `none` it takes none either. */
export type SharedMoments = 'both' | 'second' | 'none'

/** How a site with its own data counts in the model. */
export interface Contribution {
  /** In a mean: its share of the model over its number of steps. Undefined if unknown, and then it counts like its partner. */
  weight(): number | undefined
  /** In a sum of gradients; 0 if unknown. @default it counts like the others */
  share?(): number
  /** This site's weight in a round with these others, and the mean weight of all. Absent unless sites are weighted by examples. */
  exampleWeights?: ((others: readonly PeerId[]) => { own: number; mean: number }) | undefined
  /** Most of the way to a partner that one exchange moves it, whatever weight that partner claims: in [1/2, 1). */
  readonly furthest: number
  /** Local steps after which `every: auto` exchanges a shard, even if that takes more of the processor than usual. */
  period(): number
  readonly moments: SharedMoments
  /** Whether the run gives all sites the same steps and weight. */
  readonly hasEqualSteps: boolean
  /** False for a loop without a known end, which trains freely. Read it only once the averager has started. */
  readonly isCoordinated: boolean
}

/** Counts what an exchange came to. */
export function countOutcome(counters: AveragingCounters, outcome: ExchangeOutcome): void {
  Object.assign(counters, addOutcome(counters, outcome))
}

/** Remembers the staleness of an exchange that came to pass. */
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
