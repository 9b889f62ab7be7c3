import type { TrainingGraph } from '../../compute/engine/engine.ts'
import type { Moments } from '../../core/parameters.ts'
import type { Random } from '../../core/random.ts'
import type { SiteReport } from '../../peer/training/progress/site-report.ts'

/** What attackers know: everything. No defence may rest on a secret. */
export interface Knowledge {
  /** The parameters of every honest peer at this moment: read only. */
  honest(): readonly Float32Array[]
  /** Share of the run that is over, in [0, 1]. */
  progress(): number
  /** A stream of the same name for all attackers of a cell, so that they can agree without a word. */
  random: Random
}

/** How a peer harms the others while it keeps to every protocol. */
export interface Attack {
  /**
   * Writes what it claims its parameters to be over `values`: those from `offset` on of the honest peers' mean. Such a peer
   * does not train, and says that it applied what it did not apply. @default the truth
   */
  claim?(values: Float32Array, offset: number): void
  /** Overwrites the optimizer moments that it sends. @default the truth */
  moments?(moments: Moments): void
  /** What it reports of its plan and progress. @default the truth */
  report?(truth: SiteReport): SiteReport
  /** How many examples it claims. @default the truth */
  examples?: number
  /** Trains otherwise. @default as everybody @param gradients those that the graph writes */
  train?(graph: TrainingGraph, gradients: Float32Array): TrainingGraph
}

export type CreateAttack = (knowledge: Knowledge) => Attack
