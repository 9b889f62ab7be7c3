import type { TrainingGraph } from '../../compute/engine/engine.ts'
import type { Random } from '../../core/math/random.ts'
import type { Moments } from '../../core/vectors/parameters.ts'
import type { SiteReport } from '../../peer/member/site-report.ts'

/** What attackers know, which is everything: no defence may rest on a secret. */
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
   * Overwrites `values` with what the attacker claims its parameters to be. On entry they hold the honest peers' mean
   * from `offset` on. Such a peer does not train, and says that it applied what it did not apply.
   * @default the truth
   */
  claim?(values: Float32Array, offset: number): void
  /** Overwrites the optimizer moments that the attacker sends. @default the truth */
  moments?(moments: Moments): void
  /** Returns what the attacker reports of its plan and progress. @default the truth */
  report?(truth: SiteReport): SiteReport
  /** How many examples the attacker claims. @default the truth */
  examples?: number
  /**
   * Wraps the graph to train differently.
   * @param gradients the vector that the graph writes
   * @default the attacker trains like the others
   */
  train?(graph: TrainingGraph, gradients: Float32Array): TrainingGraph
}

export type CreateAttack = (knowledge: Knowledge) => Attack
