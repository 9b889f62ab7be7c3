import type { SampleSums } from './change-sample.ts'
import type { CodedChunk } from './entries.ts'
import type { Range } from './ranges.ts'

/**
 * The arithmetic of `sparse` averaging that passes over all of a site's parameters. It holds the *unsent change*, and
 * decides nothing: `OwnChange` gives it every factor. `HostWork` computes in this thread, and `DeviceWork` has PyTorch
 * compute where the model lies. test/compliance/sparse-work.ts holds them to the same results.
 *
 * The trainer goes on from its *base*: the shared model plus the retained share of the unsent change. An update of a
 * range calls `snapshot`, then `extract` and `subtract` within `exclusively`, then `mixMoments` and `rebase`, and at
 * last `release`. One in the final flush calls `extractRest` and `subtract` instead.
 */
export interface SparseWork {
  /** The most ranges that may be under way at once. */
  readonly capacity: number
  /** Whether a call may wait for as long as the trainer likes. `absorb` is then allowed at any time. */
  readonly waitsForTrainer: boolean
  /**
   * Begins an update, from the trainer's values at this step boundary or the next.
   * @returns the trainer's step, and whether `extract` is expected to give the `sums` that `withMoments` asks for
   */
  snapshot(range: Range, withMoments: boolean): Promise<{ step: number; hasMoments: boolean }>
  /** Runs a task that extracts and subtracts, once the memory for that is free. */
  exclusively<T>(range: Range, task: () => Promise<T>): Promise<T>
  /** Adds the trainer's change, at its outer learning rates, to what is unsent, and picks the largest entries of that. */
  extract(range: Range, init: ExtractInit): Promise<Extraction>
  /**
   * Picks the largest entries of what is unsent.
   * @param factors by which each tensor's unsent change is multiplied first, if any
   */
  extractRest(range: Range, density: number, factors: readonly number[] | undefined): Promise<Selection>
  /** Takes what was sent of the latest selection off the unsent change. */
  subtract(range: Range, sent: Sent): Promise<void>
  /** Moves the second moments of the snapshot towards the means that other sites have sent, if it has read them. */
  mixMoments(range: Range, others: readonly Uint8Array[]): Promise<void>
  /**
   * Folds the range's pending updates, and moves the trainer onto its new base. What the trainer has learned since the
   * snapshot is preserved, and without a snapshot all of its change.
   * @returns once later calls see the result. `moved` resolves with the step at which the trainer got it.
   */
  rebase(range: Range, init: RebaseInit): Promise<{ moved: Promise<number> }>
  /** Folds the range's pending updates, without moving the trainer now. */
  absorb(range: Range): Promise<void>
  /** Frees what the range's update has held, also after a failure. */
  release(range: Range): void
  /** Drops the unsent change and its samples. Call it when nothing is under way, and the shared model was reset. */
  forget(): void
}

/**
 * Hears how the sampled change of each tensor stands, whenever entries have left it.
 * @param steps those of `Sent`, if the news is that of its subtraction
 */
export type OnMeasured = (range: Range, sums: readonly SampleSums[], steps?: number) => void

export interface ExtractInit {
  /** The share of the values to pick. */
  density: number
  /** The outer learning rates of each tensor. @default the change counts as it is, and has no sketch */
  rates: readonly { rate: number; leading: number }[] | undefined
  /** Each site's latest `Update.directions` of the range, this one's included. */
  heard: readonly Int8Array[]
  /** Whether to find this site's next directions. */
  proposes: boolean
}

export interface Selection {
  /** All chunks of the range, with their magnitudes before any factor. */
  chunks: CodedChunk[]
  /** The norm of the picked values. */
  norm: number
}

/** The fields that `Update` has too are described there. */
export interface Extraction extends Selection {
  /** The sum of the squares of the change as the trainer made it. */
  squares: number
  statistics: Float32Array
  sketches: Uint8Array
  directions: Int8Array
  sums: Uint8Array
}

export interface Sent {
  /** The chunks that have entries, as they are published. */
  chunks: readonly CodedChunk[]
  /** The factor on their values. */
  scale: number
  /** The steps since the range's last update; undefined in the final flush, where no rebase follows. */
  steps: number | undefined
}

export interface RebaseInit {
  /** For each tensor, the multiple of other sites' updates to take off the unsent change. @default none */
  discounts: readonly number[] | undefined
  /** For each tensor, the share of the unsent change that stays in the trainer. @default none */
  retained: readonly number[] | undefined
}

/** The largest sum of squares of a block's change. Products of a larger one could overflow float32. */
export const MOST_SQUARES = 1e30
